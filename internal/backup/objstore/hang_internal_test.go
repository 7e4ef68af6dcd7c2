package objstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/system/stall"
)

// A FIFO stands in for a share that hangs. Opening it waits for a writer, and reading it for data.
func TestHungReadIsAnError(t *testing.T) {
	d := &Directory{root: t.TempDir(), timeout: 20 * time.Millisecond}
	fifo := filepath.Join(d.root, "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	_, getErr := d.Get(t.Context(), "fifo")
	_, listErr := d.List(t.Context(), "fifo")
	walkErr := Walk(t.Context(), d, "fifo", func(File) {})

	file, err := os.OpenFile(fifo, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	_, readErr := io.ReadAll(&watchedFile{ctx: t.Context(), directory: d, file: file})
	for call, err := range map[string]error{"get": getErr, "list": listErr, "walk": walkErr, "read": readErr} {
		if !errors.Is(err, stall.ErrHung) {
			t.Errorf("%s: got %v", call, err)
		}
	}
}

func TestHungFilesDoNotStopUploads(t *testing.T) {
	for name, test := range map[string]struct {
		files     int
		otherRead error
	}{
		"one file":   {1, nil},
		"many files": {1000, stall.ErrHung},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &Directory{root: t.TempDir(), timeout: stallTimeout}
			release := make(chan struct{})
			defer close(release)
			for i := range 1000 {
				path := filepath.Join(d.root, fmt.Sprint("hung", i%test.files))
				if _, err := watchFile(t.Context(), d, path, func() (none, error) { <-release; return none{}, nil }); !errors.Is(err, stall.ErrHung) {
					t.Fatalf("%s: got %v", name, err)
				}
			}
			for file, want := range map[string]error{ClaimPrefix + "1": nil, "log": test.otherRead} {
				if err := d.Put(t.Context(), file, strings.NewReader("changes")); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				content, err := d.Get(t.Context(), file)
				if err == nil {
					_, err = io.ReadAll(content)
					err = errors.Join(err, content.Close())
				}
				if !errors.Is(err, want) {
					t.Errorf("%s: reading %s gave %v, want %v", name, file, err, want)
				}
			}
		})
	}
}

// slowContent has some bytes, and pauses before each of them and before its end.
type slowContent struct {
	bytes int
	pause time.Duration
}

func (c *slowContent) Read([]byte) (int, error) {
	time.Sleep(c.pause)
	if c.bytes == 0 {
		return 0, io.EOF
	}
	c.bytes--
	return 1, nil
}

func TestOnlyUploadWithoutProgressFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := Open(t.TempDir(), Access{})
		if err != nil {
			t.Fatal(err)
		}
		if err := store.Put(t.Context(), "slow", &slowContent{bytes: 10, pause: stallTimeout / 2}); err != nil {
			t.Error(err)
		}
		if err := store.Put(t.Context(), "hung", &slowContent{pause: 2 * stallTimeout}); !errors.Is(err, stall.ErrHung) {
			t.Errorf("got %v", err)
		}
		time.Sleep(2 * stallTimeout) // the abandoned upload continues, and must leave nothing
		if files, err := store.List(t.Context(), ""); err != nil || len(files) != 1 || files[0].Name != "slow" {
			t.Errorf("got %v, %v", files, err)
		}
	})
}

// The timeouts are so short that some listings are abandoned while they read names. Such a read
// panics if its folder is closed meanwhile.
func TestAbandonedListingEndsSafely(t *testing.T) {
	const count = 500
	root := t.TempDir()
	for i := range count {
		if err := os.WriteFile(filepath.Join(root, fmt.Sprintf("%0200d", i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for timeout := time.Microsecond; timeout < time.Millisecond; timeout += 10 * time.Microsecond {
		names := 0
		err := WalkNames(t.Context(), &Directory{root: root, timeout: timeout}, "", func(string) { names++ })
		if !errors.Is(err, stall.ErrHung) && (err != nil || names != count) {
			t.Fatalf("got %d names, %v", names, err)
		}
	}
}
