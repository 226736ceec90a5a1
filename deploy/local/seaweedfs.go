package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// SeaweedFS is a running server with the S3 API.
type SeaweedFS struct {
	// Endpoint is the HTTP address of the S3 API.
	Endpoint string

	ports   *Ports
	process *Process
}

// The bucket and the credentials of every [SeaweedFS] server.
const (
	S3Bucket    = "footfall"
	S3AccessKey = "footfall"
	S3SecretKey = "footfall-secret"
)

// URL returns the URL of a prefix in the bucket, as warehouse.url and models.url accept it.
func (s *SeaweedFS) URL(prefix string) string {
	return "s3://" + S3Bucket + "/" + prefix + "?region=us-east-1&use_path_style=true&endpoint=" + s.Endpoint
}

// Env returns the environment variables with which a client signs in.
func (s *SeaweedFS) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + S3AccessKey, "AWS_SECRET_ACCESS_KEY=" + S3SecretKey}
}

// ErrNoSeaweedFS reports that SeaweedFS is not installed.
var ErrNoSeaweedFS = errors.New("SeaweedFS is missing: run tools/scripts/conda.sh seaweedfs")

// TestSeaweedFS starts SeaweedFS with an empty bucket, and stops it when the test ends.
func TestSeaweedFS(tb TB) *SeaweedFS {
	tb.Helper()
	s, err := StartSeaweedFS(tb.Context(), Checkout(tb), tb.TempDir())
	if errors.Is(err, ErrNoSeaweedFS) {
		SkipMissing(tb, "%v", err)
	}
	if err != nil {
		tb.Fatalf("%v", err)
	}
	tb.Cleanup(func() {
		if err := s.Kill(); err != nil {
			tb.Errorf("%v", err)
		}
	})
	return s
}

// StartSeaweedFS starts SeaweedFS with an empty bucket in the existing directory dir. It returns
// [ErrNoSeaweedFS] if the program is neither on the PATH nor installed in the checkout.
func StartSeaweedFS(ctx context.Context, checkout, dir string) (_ *SeaweedFS, err error) {
	weed, err := exec.LookPath("weed")
	if err != nil {
		if weed, err = exec.LookPath(filepath.Join(checkout, ".tools", "seaweedfs", "bin", "weed")); err != nil {
			return nil, ErrNoSeaweedFS
		}
	}
	if weed, err = filepath.Abs(weed); err != nil {
		return nil, err
	}
	s := &SeaweedFS{}
	if s.ports, err = ReservePorts(8); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Kill())
		}
	}()
	args := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=0", "-s3", "-s3.port.iceberg=0",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
	}
	httpPort, grpcPort := map[string]int{}, map[string]int{}
	for _, part := range []string{"master", "volume", "filer", "s3"} {
		httpPort[part], grpcPort[part] = s.ports.Next(), s.ports.Next()
		args = append(args, fmt.Sprintf("-%s.port=%d", part, httpPort[part]), fmt.Sprintf("-%s.port.grpc=%d", part, grpcPort[part]))
	}
	s.process, err = StartProcess(Command{
		Title: "SeaweedFS", Path: weed, Args: args, Dir: dir, Log: filepath.Join(dir, "weed.log"),
		Env: append(os.Environ(), s.Env()...),
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	ctx, stop := s.process.Watch(ctx)
	defer stop(nil)
	s.Endpoint = "http://" + Address(httpPort["s3"])
	if err := Await(ctx, s.checkHealth); err != nil {
		return nil, fmt.Errorf("SeaweedFS did not start: %w", err)
	}
	shell := exec.CommandContext(ctx, weed, "shell", "-master="+Address(httpPort["master"])+"."+strconv.Itoa(grpcPort["master"]))
	shell.Dir, shell.Stdin = dir, strings.NewReader("s3.bucket.create -name "+S3Bucket+"\n")
	if out, err := shell.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("create the bucket: %w\n%s", err, out)
	}
	return s, nil
}

// Kill ends the server and releases its ports.
func (s *SeaweedFS) Kill() error {
	defer s.ports.Release()
	if s.process == nil {
		return nil
	}
	return s.process.Kill()
}

func (s *SeaweedFS) checkHealth(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.Endpoint+"/healthz", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	if err := resp.Body.Close(); err != nil || resp.StatusCode == http.StatusOK {
		return err
	}
	return fmt.Errorf("the health check returned %s", resp.Status)
}
