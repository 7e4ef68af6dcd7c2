package objstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"tally/internal/backup/objstore"
	"tally/internal/testkit/need"
	"tally/internal/testkit/s3test"
)

func open(t *testing.T, location string, access objstore.Access) objstore.Store {
	t.Helper()
	store, err := objstore.Open(location, access)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

const testPrefix = "/a prefix/"

func testBucket(t *testing.T) (*s3test.Bucket, objstore.Store) {
	bucket := s3test.New(t.TempDir())
	endpoint, err := bucket.Listen()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bucket.Close() })
	return bucket, open(t, s3test.Location+testPrefix, objstore.Access{Endpoint: endpoint, Keys: objstore.Keys{ID: "test", Secret: "test"}})
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// testStore checks the contract of a Store. large is the size of its largest file.
func testStore(t *testing.T, store objstore.Store, large int) {
	ctx := t.Context()
	wantList := func(folder string, want ...string) {
		t.Helper()
		files, err := store.List(ctx, folder)
		var got []string
		for _, file := range files {
			if folder != "" {
				file.Name += fmt.Sprint(" ", file.Bytes)
			}
			got = append(got, file.Name)
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q has %q, %v; want %q", folder, got, err, want)
		}
	}
	wantList("")
	if _, err := store.Get(ctx, "one/small"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	random := make([]byte, large)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
	for _, f := range []struct {
		name    string
		content []byte
	}{{"one/small", []byte("newer")}, {"one/large", random}, {"one-2/other", []byte("x")}} {
		if err := store.Put(ctx, f.name, bytes.NewReader(f.content)); err != nil {
			t.Fatal(err)
		}
		file, err := store.Get(ctx, f.name)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(file); errors.Join(err, file.Close()) != nil || !bytes.Equal(got, f.content) {
			t.Errorf("%s has %d bytes, %v; want %d", f.name, len(got), err, len(f.content))
		}
	}
	broken := errors.New("the source broke")
	if err := store.Put(ctx, "one/broken", io.MultiReader(bytes.NewReader(random), iotest.ErrReader(broken))); !errors.Is(err, broken) {
		t.Errorf("content that ends in an error: %v", err)
	}
	wantList("", "one", "one-2")
	wantList("one", fmt.Sprint("large ", large), "small 5")
	if err := errors.Join(store.Delete(ctx, "one/large"), store.Delete(ctx, "one/large")); err != nil {
		t.Error(err)
	}
	wantList("one", "small 5")
}

// severalParts is the size of a file that a bucket receives in more than one request.
const severalParts = 16<<20 + 1

func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	testStore(t, open(t, dir, objstore.Access{}), 100_000)
	for _, name := range []string{"one", "one/small"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("other users can read %q: %v", name, err)
		}
	}
}

func TestDirectoryIsSharedThroughItsGroup(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Chown(dir, -1, os.Getegid()), os.Chmod(dir, fs.ModeSetgid|0o770)); err != nil {
		t.Fatal(err)
	}
	testStore(t, open(t, dir, objstore.Access{}), 100)
	for name, want := range map[string]fs.FileMode{"one": 0o770, "one/small": 0o640} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v, %v; want %v", name, info, err, want)
		}
	}
}

func TestDirectoryNeverFillsItsDisk(t *testing.T) {
	store := open(t, t.TempDir(), objstore.Access{ReserveBytes: 1 << 60})
	err := store.Put(t.Context(), "one/file", strings.NewReader("content"))
	if left, _ := store.List(t.Context(), "one"); err == nil || !strings.Contains(err.Error(), "are reserved") || len(left) > 0 {
		t.Errorf("got %v, and the files %v", err, left)
	}
	must(t, store.Put(t.Context(), "one/claim-000000002", strings.NewReader("{}"))) // pruning needs it
}

func TestBucket(t *testing.T) {
	_, store := testBucket(t)
	testStore(t, store, 100_000)
}

// A leader reads a missing claim before each upload. It must not take a denied object for a lost one.
func TestDeniedFileIsMissingOnlyIfItIsNotListed(t *testing.T) {
	bucket, store := testBucket(t)
	must(t, store.Put(t.Context(), "one/file", strings.NewReader("content")))
	bucket.Inject(s3test.RefuseGet)
	for name, missing := range map[string]bool{"one/file": false, "one/fi": true, "one/other": true} {
		if _, err := store.Get(t.Context(), name); err == nil || errors.Is(err, fs.ErrNotExist) != missing {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestBucketWithSeveralParts(t *testing.T) {
	need.Slow(t)
	bucket, store := testBucket(t)
	testStore(t, store, severalParts)
	if count := bucket.Unfinished(); count > 0 {
		t.Errorf("%d multipart uploads are left", count)
	}
}

func TestListWithSeveralPages(t *testing.T) {
	const count = 1100
	root := t.TempDir()
	dir := filepath.Join(root, testPrefix)
	must(t, os.MkdirAll(dir, 0o700))
	for i := range count {
		must(t, os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600))
	}
	wantAll := func(store objstore.Store) {
		t.Helper()
		walked := map[string]bool{}
		must(t, objstore.Walk(t.Context(), store, "", func(f objstore.File) { walked[f.Name] = true }))
		if listed, err := store.List(t.Context(), ""); err != nil || len(listed) != count || len(walked) != count {
			t.Errorf("%d files were listed and %d walked: %v", len(listed), len(walked), err)
		}
		must(t, objstore.WalkNames(t.Context(), store, "", func(name string) { delete(walked, name) }))
		if len(walked) > 0 {
			t.Errorf("%d names are missing", len(walked))
		}
	}
	wantAll(open(t, dir, objstore.Access{}))
	bucket, store := testBucket(t)
	must(t, bucket.Replace(root))
	wantAll(store)
}

// An empty list would make nodes begin an empty cluster.
func TestInterruptedListIsAnError(t *testing.T) {
	_, store := testBucket(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if files, err := store.List(ctx, ""); err == nil {
		t.Errorf("got %v", files)
	}
}

// Open sends no request, so none of these reaches a service.
func TestWrongSettings(t *testing.T) {
	const endpoint = "http://127.0.0.1:1"
	keys := objstore.Keys{ID: "id", Secret: "secret"}
	for _, test := range []struct {
		location string
		access   objstore.Access
		want     string
	}{
		{"", objstore.Access{}, "is empty"},
		{"gs://bucket", objstore.Access{}, "a directory or s3://"},
		{"s3:/bucket", objstore.Access{}, "a directory or s3://"},
		{"s3:///prefix", objstore.Access{Endpoint: endpoint, Keys: keys}, "want s3://BUCKET/PREFIX"},
		{"s3://id:secret@bucket/prefix", objstore.Access{Endpoint: endpoint, Keys: keys}, "without keys"},
		{"s3://id:secret/rest@bucket/prefix", objstore.Access{Endpoint: endpoint, Keys: keys}, "without keys"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: keys, Encryption: "true"}, "use AES256, aws:kms, aws:kms:dsse"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: keys, Encryption: "aws:kms:"}, "is unknown"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: keys, Encryption: "aws:kms:dsse:"}, "is unknown"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: keys, Encryption: "aws:kms:DSSE"}, "is unknown"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: keys, URLStyle: "dns"}, "use auto, path or host"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: keys, URLStyle: "host"}, "not an IP address"},
		{"s3://bucket", objstore.Access{Keys: keys}, "needs backup-endpoint"},
		{"s3://bucket", objstore.Access{Endpoint: "127.0.0.1:1", Keys: keys}, "want https://host"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint + "/bucket", Keys: keys}, "without a bucket"},
		{"s3://bucket", objstore.Access{Endpoint: "http://id:secret@127.0.0.1:1", Keys: keys}, "or a password"},
		{"s3://bucket", objstore.Access{Endpoint: endpoint}, "AWS_ACCESS_KEY_ID"}, // and no metadata service
		{"s3://bucket", objstore.Access{Endpoint: endpoint, Keys: objstore.Keys{ID: "id"}}, "AWS_SECRET_ACCESS_KEY"},
	} {
		if _, err := objstore.Open(test.location, test.access); err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %q", test.location, err, test.want)
		}
	}
}
