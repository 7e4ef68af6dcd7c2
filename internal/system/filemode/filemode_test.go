package filemode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestFilesAsContainersMountThem(t *testing.T) {
	for name, test := range map[string]struct {
		mode  fs.FileMode
		check func(string, fs.FileInfo) error
		want  string // in the error; empty: it is accepted
	}{
		"a secret with fsGroup": {0o440, CheckPrivate, ""},
		"a default secret":      {0o644, CheckPrivate, "defaultMode: 0440"},
		"a secret of Compose":   {0o444, CheckPrivate, fmt.Sprintf("Compose: on the host, run chown %d and chmod o= on", os.Geteuid())},
		"a ConfigMap":           {0o644, CheckWritable, ""},
		"a claim with fsGroup":  {fs.ModeDir | fs.ModeSetgid | 0o775, CheckWritable, ""},
		"an emptyDir":           {fs.ModeDir | 0o777, CheckWritable, "such as /mnt/data"},
	} {
		info, err := fstest.MapFS{"mnt": {Mode: test.mode}}.Stat("mnt")
		if err != nil {
			t.Fatal(err)
		}
		if err := test.check("/mnt", info); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

func TestExplain(t *testing.T) {
	for cause, advice := range map[error][]string{
		syscall.EACCES: {fmt.Sprintf("chown %d ", os.Geteuid()), "Compose", "fsGroup"},
		syscall.EROFS:  {"writable volume", "ReadWritePaths", "RequiresMountsFor"},
		syscall.ENOENT: {"no such file"},
	} {
		err := Explain(&fs.PathError{Op: "open", Path: "/mnt", Err: cause})
		for _, want := range advice {
			if !errors.Is(err, cause) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}
}
