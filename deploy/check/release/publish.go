package main

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	helm "helm.sh/helm/v4/pkg/registry"
)

// publish pushes the image and the chart of a release to a registry, such as ghcr.io/example, and
// signs both if key names a private key. REGISTRY_USER and REGISTRY_PASSWORD log in; without them,
// the credentials of docker login are used.
func (r *release) publish(ctx context.Context, registry, key string) error {
	user, password := os.Getenv("REGISTRY_USER"), os.Getenv("REGISTRY_PASSWORD")
	options := []remote.Option{remote.WithContext(ctx)}
	if user != "" {
		options = append(options, remote.WithAuth(&authn.Basic{Username: user, Password: password}))
	} else {
		options = append(options, remote.WithAuthFromKeychain(authn.DefaultKeychain))
	}

	tag, err := name.NewTag(registry + "/footfall:" + r.version)
	if err != nil {
		return err
	}
	image, err := r.pushImage(tag, options)
	if err != nil {
		return err
	}
	chartTag, err := name.NewTag(registry + "/charts/footfall:" + r.version)
	if err != nil {
		return err
	}
	chart, err := r.pushChart(chartTag, user, password)
	if err != nil {
		return err
	}
	for tag, digest := range map[name.Tag]v1.Hash{tag: image, chartTag: chart} {
		if key != "" {
			signature, err := sign(key, tag.Repository, digest)
			if err != nil {
				return err
			}
			if err := remote.Write(tag.Tag(digest.Algorithm+"-"+digest.Hex+".sig"), signature, options...); err != nil {
				return err
			}
		}
		fmt.Printf("%s@%s\n", tag, digest)
	}
	return nil
}

func (r *release) pushImage(tag name.Tag, options []remote.Option) (digest v1.Hash, err error) {
	dir, err := os.MkdirTemp("", "footfall-publish")
	if err != nil {
		return digest, err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.Command("tar", "-xf", r.path("footfall-image-%s.tar"), "-C", dir).CombinedOutput(); err != nil {
		return digest, fmt.Errorf("%w: %s", err, out)
	}
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return digest, err
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		return digest, err
	}
	digest = manifest.Manifests[0].Digest
	image, err := index.Image(digest)
	if err != nil {
		return digest, err
	}
	return digest, remote.Write(tag, image, options...)
}

func (r *release) pushChart(tag name.Tag, user, password string) (digest v1.Hash, err error) {
	var options []helm.ClientOption
	if user != "" {
		options = append(options, helm.ClientOptBasicAuth(user, password))
	}
	if tag.Scheme() == "http" { // a registry on this machine
		options = append(options, helm.ClientOptPlainHTTP())
	}
	client, err := helm.NewClient(options...)
	if err != nil {
		return digest, err
	}
	body, err := os.ReadFile(r.path("footfall-%s.tgz"))
	if err != nil {
		return digest, err
	}
	pushed, err := client.Push(body, tag.String(), helm.PushOptCreationTime(r.created.Format(time.RFC3339)))
	if err != nil {
		return digest, err
	}
	return v1.NewHash(pushed.Manifest.Digest)
}

// sign returns the signature of an image or a chart in the format of cosign.
func sign(file string, repository name.Repository, digest v1.Hash) (v1.Image, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s is no private key in PEM format", file)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("%s: a %T cannot sign", file, key)
	}
	payload := fmt.Appendf(nil, `{"critical":{"identity":{"docker-reference":%q},"image":{"docker-manifest-digest":%q},"type":"cosign container image signature"},"optional":null}`,
		repository, digest)
	sum := sha256.Sum256(payload)
	signature, err := signer.Sign(rand.Reader, sum[:], crypto.SHA256)
	if err != nil {
		return nil, err
	}
	return mutate.Append(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), mutate.Addendum{
		Layer:       static.NewLayer(payload, "application/vnd.dev.cosign.simplesigning.v1+json"),
		Annotations: map[string]string{"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(signature)},
	})
}
