package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// imageUser is the user and the group of the process in a container.
const imageUser = 65532

// image writes an OCI archive with one image for several processors.
func (r *release) image(processors []string) error {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, processor := range processors {
		image, err := r.imageFor(processor)
		if err != nil {
			return err
		}
		platform := &v1.Platform{OS: "linux", Architecture: processor}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}

	dir, err := os.MkdirTemp(r.Files, "image")
	if err != nil {
		return err
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	name := map[string]string{
		"io.containerd.image.name":          "docker.io/library/tally:" + r.Version,
		"org.opencontainers.image.ref.name": r.Version,
	}
	if err := path.AppendIndex(index, layout.WithAnnotations(name)); err != nil {
		return err
	}

	file, err := os.Create(filepath.Join(r.Result, "tally_"+r.Version+"_image.tar"))
	if err != nil {
		return err
	}
	archive := tar.NewWriter(file)
	return errors.Join(addTree(archive, dir, ".", r.Time), archive.Close(), file.Close())
}

// imageFor returns the image for one processor. The Dockerfile in the root of the checkout
// describes the same image.
func (r *release) imageFor(processor string) (v1.Image, error) {
	files, err := r.imageLayer(processor)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files)), nil
	}, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	image, err := mutate.AppendLayers(mutate.MediaType(empty.Image, types.OCIManifestSchema1), layer)
	if err != nil {
		return nil, err
	}
	file, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	file = file.DeepCopy()
	file.OS, file.Architecture, file.Created = "linux", processor, v1.Time{Time: r.Time}
	file.Config = imageConfig()
	image, err = mutate.ConfigFile(image, file)
	return mutate.ConfigMediaType(image, types.OCIConfigJSON), err
}

// imageConfig returns how a container of the image runs. It has no health check, because no single
// command fits every port and certificate, and orchestrators stop or bypass an unhealthy container.
func imageConfig() v1.Config {
	return v1.Config{
		User: fmt.Sprintf("%d:%[1]d", imageUser), // Kubernetes refuses names
		// By default, "tally wait" would expect three nodes in the container.
		Env:          []string{"PATH=/bin", "TALLY_DATA_DIR=/var/lib/tally", "TALLY_WAIT_ENDPOINTS=127.0.0.1:8101"},
		Entrypoint:   []string{"tally"},
		Cmd:          []string{"serve"},
		ExposedPorts: map[string]struct{}{"8101/tcp": {}, "9101/tcp": {}},
		Volumes:      map[string]struct{}{"/var/lib/tally": {}},
		StopSignal:   "SIGTERM",
	}
}

// imageFile is a file of the image, or a directory if its name ends with a slash.
type imageFile struct {
	name    string
	mode    int64
	owner   int
	content []byte
}

// imageFiles returns everything that the image contains.
func imageFiles(binary []byte) []imageFile {
	return []imageFile{
		{"bin/tally", 0o755, 0, binary},
		{"etc/group", 0o644, 0, fmt.Appendf(nil, "tally:x:%d:\n", imageUser)},
		{"etc/passwd", 0o644, 0, fmt.Appendf(nil, "tally:x:%d:%[1]d::/var/lib/tally:/sbin/nologin\n", imageUser)},
		{"etc/ssl/certs/ca-certificates.crt", 0o644, 0, rootCertificates()},
		{"tmp/", 0o1777, 0, nil}, // for "tally demo"
		{"var/lib/tally/", 0o750, imageUser, nil},
	}
}

// imageLayer returns the files of an image as a tar archive.
func (r *release) imageLayer(processor string) ([]byte, error) {
	binary, err := os.ReadFile(r.binary("linux-" + processor))
	if err != nil {
		return nil, err
	}
	var buffer bytes.Buffer
	archive := tar.NewWriter(&buffer)
	for _, file := range imageFiles(binary) {
		header := &tar.Header{Name: file.name, Mode: file.mode, Uid: file.owner, Gid: file.owner, Size: int64(len(file.content)), ModTime: r.Time}
		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(file.content); err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	return buffer.Bytes(), nil
}

// rootCertificates returns Mozilla's roots as PEM, with which nodes verify an identity provider. They
// come from a module and not from this machine, so that equal commits make equal images.
func rootCertificates() []byte {
	text := []byte("# The root certificates of Mozilla's NSS, under the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot say that a root is trusted only for old certificates
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
