// Package s3test is a bucket that fails and stalls on request. It speaks as much of S3 as an archive
// needs, and checks no signatures. Its objects are plain files, so its directory is an archive, too.
// Like a bucket with a retention lock, it never replaces an object.
package s3test

import (
	"crypto/rand"
	"encoding/xml"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"
)

// Fault is how a Bucket treats requests.
type Fault string

// The faults.
const (
	Healthy      Fault = "healthy"
	Refuse       Fault = "refuse"        // status 503, without an effect
	LoseReply    Fault = "lose reply"    // the request has its effect, and the connection breaks
	Stall        Fault = "stall"         // the request waits for another fault, even if its client has gone
	RefuseDelete Fault = "refuse delete" // status 403 for deletions only
	RefuseGet    Fault = "refuse get"    // status 403 for downloads only, also of missing objects
	bucketName         = "bucket"
)

// Location is the archive in every Bucket.
const Location = "s3://" + bucketName

// Environ returns credentials that a Bucket accepts.
func Environ() []string {
	return []string{"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_SESSION_TOKEN="}
}

// Bucket is a server with one bucket.
type Bucket struct {
	dir     string
	server  http.Server
	serving sync.WaitGroup
	files   sync.RWMutex // Replace locks out the requests

	mu       sync.Mutex
	fault    Fault
	changed  chan struct{} // closed when fault changes
	requests map[Fault]int
	uploads  map[string][]byte        // unfinished multipart uploads, by ID
	listings map[string][]fs.DirEntry // what the last first page has found, by prefix
}

// New returns a healthy bucket that keeps its objects in dir.
func New(dir string) *Bucket {
	b := &Bucket{dir: dir, fault: Healthy, changed: make(chan struct{}), requests: map[Fault]int{}, uploads: map[string][]byte{}}
	b.listings = map[string][]fs.DirEntry{}
	b.server.Handler = http.HandlerFunc(b.handle)
	return b
}

// Listen serves the bucket on another port of the calling thread's loopback interface.
func (b *Bucket) Listen() (endpoint string, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	b.serving.Go(func() { _ = b.server.Serve(listener) }) // Close ends it
	return "http://" + listener.Addr().String(), nil
}

// Close ends all requests.
func (b *Bucket) Close() error {
	b.Inject(Refuse)
	defer b.serving.Wait()
	return b.server.Close()
}

// Inject changes how requests are treated, including those that stall.
func (b *Bucket) Inject(f Fault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.changed)
	b.fault, b.changed = f, make(chan struct{})
}

// Replace moves a directory into the place of the bucket's objects.
func (b *Bucket) Replace(dir string) error {
	b.files.Lock()
	defer b.files.Unlock()
	return errors.Join(os.RemoveAll(b.dir), os.Rename(dir, b.dir))
}

// Requests returns how many requests have met a fault.
func (b *Bucket) Requests(f Fault) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.requests[f]
}

// Unfinished returns the number of multipart uploads that were neither completed nor aborted.
func (b *Bucket) Unfinished() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.uploads)
}

// await returns the first fault that is no stall.
func (b *Bucket) await() Fault {
	for {
		b.mu.Lock()
		fault, changed := b.fault, b.changed
		b.requests[fault]++
		b.mu.Unlock()
		if fault != Stall {
			return fault
		}
		<-changed
	}
}

func (b *Bucket) handle(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	fault := b.await()
	if fault == Refuse {
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable")
		return
	}
	isDownload := r.Method == http.MethodGet && r.URL.RawQuery == ""
	if fault == RefuseDelete && r.Method == http.MethodDelete || fault == RefuseGet && isDownload {
		refuse(w, http.StatusForbidden, "AccessDenied")
		return
	}
	reply, err := b.do(r, body)
	switch {
	case fault == LoseReply:
		panic(http.ErrAbortHandler)
	case errors.Is(err, fs.ErrNotExist):
		refuse(w, http.StatusNotFound, "NoSuchKey")
	case errors.Is(err, fs.ErrExist):
		refuse(w, http.StatusForbidden, "RetentionPolicyNotMet")
	case err != nil:
		refuse(w, http.StatusBadRequest, "InvalidRequest")
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("ETag", `"0"`)
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = w.Write(reply) // the client may have gone
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>"+code+"</Message></Error>")
}

func (b *Bucket) do(r *http.Request, body []byte) (reply []byte, err error) {
	b.files.RLock()
	defer b.files.RUnlock()
	query := r.URL.Query()
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/"+bucketName), "/")
	path := filepath.Join(b.dir, key)
	switch {
	case !filepath.IsLocal("./" + key + query.Get("prefix")):
		return nil, fs.ErrInvalid
	case strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING") || r.Header.Get("If-None-Match")+r.Header.Get("If-Match") != "":
		return nil, errors.ErrUnsupported // as in some real stores
	case query.Has("location"):
		return []byte("<LocationConstraint></LocationConstraint>"), nil
	case query.Has("list-type"):
		return b.list(query.Get("prefix"), query.Get("continuation-token"))
	case query.Has("uploads") || query.Has("uploadId"):
		return b.doMultipart(r.Method, query.Get("uploadId"), path, body)
	case r.Method == http.MethodPut:
		return nil, b.write(path, body)
	case r.Method == http.MethodDelete:
		_ = os.Remove(path) // a missing object is no error
		return nil, nil
	}
	return os.ReadFile(path)
}

// doMultipart expects the parts in their order, and each of them once.
func (b *Bucket) doMultipart(method, id, path string, body []byte) (reply []byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	content, known := b.uploads[id]
	switch {
	case id == "":
		id = rand.Text()
		b.uploads[id] = nil
		return []byte("<InitiateMultipartUploadResult><UploadId>" + id + "</UploadId></InitiateMultipartUploadResult>"), nil
	case !known:
		return nil, fs.ErrInvalid
	case method == http.MethodPut:
		b.uploads[id] = append(content, body...)
		return nil, nil
	}
	delete(b.uploads, id)
	if method == http.MethodDelete {
		return nil, nil
	}
	return []byte("<CompleteMultipartUploadResult><Bucket>" + bucketName + "</Bucket></CompleteMultipartUploadResult>"), b.write(path, content)
}

// write creates a file atomically. The name of the temporary file is none of an archive.
func (b *Bucket) write(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temporary := filepath.Join(filepath.Dir(path), "."+rand.Text())
	if err := os.WriteFile(temporary, content, 0o644); err != nil {
		return err
	}
	return errors.Join(os.Link(temporary, path), os.Remove(temporary))
}

// pageNames is the size of a listing's page, as in S3.
const pageNames = 1000

// filesAfter returns the files in one folder that have the prefix and follow a name. It reads the
// folder only for a first page, because a folder can have hundreds of pages.
func (b *Bucket) filesAfter(prefix, after string) ([]fs.DirEntry, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if after == "" {
		folder, start := filepath.Split(prefix)
		files, err := os.ReadDir(filepath.Join(b.dir, folder))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		b.listings[prefix] = slices.DeleteFunc(files, func(f fs.DirEntry) bool { return f.Name()[0] == '.' || !strings.HasPrefix(f.Name(), start) })
	}
	files := b.listings[prefix]
	return files[sort.Search(len(files), func(i int) bool { return files[i].Name() > after }):], nil
}

// list returns the page that follows a name, or the first page for "".
func (b *Bucket) list(prefix, after string) ([]byte, error) {
	type entry struct {
		Key, Prefix string `xml:",omitempty"`
		Size        int64
	}
	var result struct {
		XMLName                  xml.Name `xml:"ListBucketResult"`
		Contents, CommonPrefixes []entry
		IsTruncated              bool
		NextContinuationToken    string `xml:",omitempty"`
	}
	files, err := b.filesAfter(prefix, after)
	if err != nil {
		return nil, err
	}
	if len(files) > pageNames {
		files = files[:pageNames]
		result.IsTruncated, result.NextContinuationToken = true, files[pageNames-1].Name()
	}
	folder, _ := filepath.Split(prefix)
	for _, file := range files {
		if file.IsDir() {
			result.CommonPrefixes = append(result.CommonPrefixes, entry{Prefix: folder + file.Name() + "/"})
		} else if info, err := file.Info(); err == nil {
			result.Contents = append(result.Contents, entry{Key: folder + file.Name(), Size: info.Size()})
		}
	}
	return xml.Marshal(result)
}
