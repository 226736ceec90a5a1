package image

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Pack writes the image to a file in the format of docker save: an OCI image layout with the
// manifest by which older versions of Docker find the image. The same files and settings give the
// same digest.
func (i *Image) Pack(file, repository, tag string, created time.Time) error {
	dir, err := os.MkdirTemp(filepath.Dir(i.Root), "pack")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	img, err := i.oci(dir, created)
	if err != nil {
		return err
	}
	to, err := layout.Write(filepath.Join(dir, "layout"), empty.Index)
	if err != nil {
		return err
	}
	if err := to.AppendImage(img, layout.WithPlatform(v1.Platform{OS: "linux", Architecture: "amd64"}), layout.WithAnnotations(map[string]string{
		"io.containerd.image.name":          "docker.io/library/" + repository + ":" + tag,
		"org.opencontainers.image.ref.name": tag,
	})); err != nil {
		return err
	}
	if err := writeDockerManifest(string(to), img, repository+":"+tag); err != nil {
		return err
	}
	// The layers are compressed already.
	a, err := newArchive(file, false)
	if err != nil {
		return err
	}
	if err := a.AddTree(string(to), "", nil); err != nil {
		return err
	}
	return a.Close()
}

// oci returns the image with one layer for each COPY instruction, so that a new version changes
// only the layers of its programs and their licences. It writes the layers to dir.
func (i *Image) oci(dir string, created time.Time) (v1.Image, error) {
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	for n, dest := range i.copies {
		file := filepath.Join(dir, fmt.Sprintf("%d.tar.gz", n))
		a, err := NewArchive(file)
		if err != nil {
			return nil, err
		}
		a.exact = true
		if err := a.AddTree(i.Root, "", func(file string) bool { return i.layerOf(strings.TrimPrefix(file, i.Root)) != n }); err != nil {
			return nil, err
		}
		if err := a.Close(); err != nil {
			return nil, err
		}
		layer, err := tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer))
		if err != nil {
			return nil, err
		}
		history := v1.History{Created: v1.Time{Time: created}, CreatedBy: "COPY " + dest}
		if img, err = mutate.Append(img, mutate.Addendum{Layer: layer, MediaType: types.OCILayer, History: history}); err != nil {
			return nil, err
		}
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.Architecture, config.OS, config.Created, config.Config = "amd64", "linux", v1.Time{Time: created}, i.Config
	return mutate.ConfigFile(img, config)
}

// layerOf returns the number of the COPY instruction with the closest destination.
func (i *Image) layerOf(path string) (found int) {
	longest := 0
	for n, dest := range i.copies {
		if len(dest) > longest && strings.HasPrefix(path+"/", strings.TrimSuffix(dest, "/")+"/") {
			found, longest = n, len(dest)
		}
	}
	return found
}

func writeDockerManifest(dir string, img v1.Image, name string) error {
	manifest, err := img.Manifest()
	if err != nil {
		return err
	}
	blob := func(h v1.Hash) string { return "blobs/" + h.Algorithm + "/" + h.Hex }
	entry := tarball.Descriptor{Config: blob(manifest.Config.Digest), RepoTags: []string{name}}
	for _, layer := range manifest.Layers {
		entry.Layers = append(entry.Layers, blob(layer.Digest))
	}
	body, err := json.Marshal(tarball.Manifest{entry})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "manifest.json"), body, 0o644)
}
