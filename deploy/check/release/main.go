// Program release builds the files of a release: the image of a node, an archive with the same
// programs, the command line for other systems, the Helm chart and the bill of materials. With
// -registry it pushes an existing release. tools/scripts/release.sh and tools/scripts/publish.sh
// call it.
package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"

	"footfall/deploy/check/image"
)

// release holds the options of a release build.
type release struct {
	// top is the checkout, out the folder of the results.
	top, out, version string
	// platforms are the systems for which the command line is built, such as darwin/arm64.
	platforms []string
	// created is the time of the commit, so that equal sources give equal files.
	created time.Time
}

func main() {
	var r release
	var created int64
	flag.StringVar(&r.top, "top", "../..", "the checkout")
	flag.StringVar(&r.out, "out", "", "folder of the results")
	flag.StringVar(&r.version, "version", "", "version")
	platforms := flag.String("platforms", "", "systems for the command line, such as \"linux/arm64\"")
	flag.Int64Var(&created, "created", 0, "time of the commit in seconds since 1970")
	registry := flag.String("registry", "", "registry to push to; empty: build")
	key := flag.String("key", "", "file with the private key that signs what is pushed")
	flag.Parse()
	r.platforms = strings.Fields(*platforms)
	r.created = time.Unix(created, 0).UTC()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	do := r.build
	if *registry != "" {
		do = func(ctx context.Context) error { return r.publish(ctx, *registry, *key) }
	}
	if err := do(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "footfall: release:", err)
		os.Exit(1)
	}
}

func (r *release) build(ctx context.Context) error {
	if err := image.Supported(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "footfall-release")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	node, err := image.Build(ctx, filepath.Join(r.top, "deploy/docker/node.Dockerfile"), r.top, dir, map[string]string{"VERSION": r.version})
	if err != nil {
		return err
	}
	for _, platform := range r.platforms {
		if err := r.writeCommandLine(ctx, node, dir, platform); err != nil {
			return fmt.Errorf("the command line for %s: %w", platform, err)
		}
	}
	for _, do := range []func(*image.Image) error{r.writeMaterials, r.writeImage, r.writeArchive, r.writeChart} {
		if err := do(node); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) path(format string) string {
	return filepath.Join(r.out, fmt.Sprintf(format, r.version))
}

func (r *release) writeMaterials(node *image.Image) error {
	bom, err := node.Materials("footfall", r.version)
	if err != nil {
		return err
	}
	f, err := os.Create(r.path("footfall-%s.cdx.json"))
	if err != nil {
		return err
	}
	defer f.Close()
	// Scanners know this version of the format.
	return cdx.NewBOMEncoder(f, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
}

// writeCommandLine writes an archive with the command line, which needs no TensorFlow.
func (r *release) writeCommandLine(ctx context.Context, node *image.Image, dir, platform string) error {
	system, machine, _ := strings.Cut(platform, "/")
	file := filepath.Join(dir, system, machine, "footfall")
	build := exec.CommandContext(ctx, "go", "build", "-ldflags", "-s -w -X main.version="+r.version, "-o", file, "./cmd/footfall")
	build.Dir = r.top
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+machine)
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return err
	}
	return r.archive(fmt.Sprintf("footfall-cli-%s-%s-%s", r.version, system, machine), map[string]string{
		"footfall": file,
		"LICENSE":  filepath.Join(r.top, "LICENSE"),
		"licenses": filepath.Join(node.Root, "opt/footfall/lib/licenses/go"),
	})
}

// writeArchive writes the archive for machines without a container engine: both programs,
// TensorFlow's library, the demonstration's models, and the licences.
func (r *release) writeArchive(node *image.Image) error {
	return r.archive(fmt.Sprintf("footfall-%s-linux-amd64", r.version), map[string]string{
		"bin":     filepath.Join(node.Root, "usr/bin"),
		"lib":     filepath.Join(node.Root, "opt/footfall/lib"),
		"models":  filepath.Join(r.top, "models"),
		"LICENSE": filepath.Join(r.top, "LICENSE"),
	})
}

// archive writes an archive with a folder of the same name. files maps names in this folder to
// files and folders.
func (r *release) archive(name string, files map[string]string) error {
	a, err := image.NewArchive(filepath.Join(r.out, name+".tar.gz"))
	if err != nil {
		return err
	}
	for _, to := range slices.Sorted(maps.Keys(files)) {
		if err := a.AddTree(files[to], name+"/"+to, nil); err != nil {
			return err
		}
	}
	return a.Close()
}

// writeImage writes a file that docker, podman and skopeo load.
func (r *release) writeImage(node *image.Image) error {
	return node.Pack(r.path("footfall-image-%s.tar"), "footfall", r.version, r.created)
}

func (r *release) writeChart(*image.Image) error {
	chart, err := loader.LoadDir(filepath.Join(r.top, "deploy/helm/footfall"))
	if err != nil {
		return err
	}
	chart.Metadata.Version, chart.Metadata.AppVersion = r.version, r.version
	chart.StampModTimes(r.created)
	_, err = chartutil.Save(chart, r.out)
	return err
}
