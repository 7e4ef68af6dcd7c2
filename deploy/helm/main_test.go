//go:build kubernetes && linux

// Package helm tests the chart with the real Helm, API server, controllers and CoreDNS. There is no
// container engine, so kubelet_test.go stands in for the scheduler and the kubelet. Run it with
// "scripts/test.sh kubernetes kubernetes_long".
package helm

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

var release = flag.String("release", "", "`directory` with the packages of scripts/release.sh")

// work has all files. It exists only in the mount namespace of the test.
const work = "/run/tally-test"

// TestMain runs the tests in namespaces of their own. So they reach no other machine, and all their
// processes, mounts and addresses end with them.
func TestMain(m *testing.M) {
	const inside = "INSIDE_TALLY_TEST_NAMESPACES"
	if os.Getenv(inside) != "" {
		if err := errors.Join(syscall.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755"), os.Mkdir(work, 0o755)); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	runtime.LockOSThread() // Pdeathsig is sent when the thread ends
	cmd := exec.Command("unshare", append([]string{"--net", "--pid", "--kill-child", "--mount-proc"}, os.Args...)...)
	cmd.Env = append(os.Environ(), inside+"=1", "HOME="+work, "KUBECONFIG="+work+"/kubeconfig")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// packaged returns the path of a file of the release.
func packaged(t *testing.T, pattern string) string {
	t.Helper()
	found, _ := filepath.Glob(filepath.Join(*release, pattern))
	if len(found) != 1 {
		t.Fatalf("-release must name a directory with one file %s", pattern)
	}
	return found[0]
}

// try runs a command and returns its standard output. The error has the rest.
func try(command ...string) (string, error) {
	output, err := exec.Command(command[0], command[1:]...).Output()
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		err = fmt.Errorf("%s: %w: %s%s", strings.Join(command, " "), err, output, exit.Stderr)
	}
	return string(output), err
}

func run(t *testing.T, command ...string) string {
	t.Helper()
	output, err := try(command...)
	must(t, err)
	return output
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(path, text string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
}

// until waits until check succeeds. The time allows for a busy machine.
func until(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("waited too long: %v", err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// image is an unpacked OCI image.
type image struct {
	files      string // directory
	Entrypoint []string
	Env        []string
}

func unpackImage(t *testing.T) image {
	t.Helper()
	layout, unpacked := work+"/"+t.Name()+"/layout", image{files: work + "/" + t.Name() + "/image"}
	run(t, "mkdir", "-p", layout, unpacked.files)
	run(t, "tar", "-xf", packaged(t, "*_image.tar"), "-C", layout)
	type blob struct{ Digest string }
	path := func(b blob) string { return layout + "/blobs/" + strings.Replace(b.Digest, ":", "/", 1) }
	read := func(path string, value any) {
		data, err := os.ReadFile(path)
		must(t, errors.Join(err, json.Unmarshal(data, value)))
	}
	var index struct{ Manifests []blob }
	var manifest struct {
		Config blob
		Layers []blob
	}
	read(layout+"/index.json", &index)
	read(path(index.Manifests[0]), &index) // the list of processors
	read(path(index.Manifests[0]), &manifest)
	read(path(manifest.Config), &struct{ Config *image }{&unpacked})
	for _, layer := range manifest.Layers {
		run(t, "tar", "--numeric-owner", "-xf", path(layer), "-C", unpacked.files)
	}
	return unpacked
}
