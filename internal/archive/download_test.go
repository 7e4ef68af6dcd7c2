package archive

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
)

// flaky is a Store that refuses downloads until a time. Then each breaks off 20 bytes later than the
// one before.
type flaky struct {
	Store
	status int
	until  time.Time
	bytes  atomic.Int64
}

func (s *flaky) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if time.Now().Before(s.until) {
		return nil, minio.ErrorResponse{StatusCode: s.status}
	}
	data, err := readFile(ctx, s.Store, name, logBytesMax)
	if cut := s.bytes.Add(20); cut < int64(len(data)) {
		return io.NopCloser(io.MultiReader(bytes.NewReader(data[:cut]), iotest.ErrReader(io.ErrUnexpectedEOF))), err
	}
	return io.NopCloser(bytes.NewReader(data)), err
}

func TestRestoreOutlastsTransientFailures(t *testing.T) {
	for _, test := range []struct {
		status int
		outage time.Duration
		works  bool
	}{{http.StatusServiceUnavailable, 55 * time.Second, true}, {http.StatusServiceUnavailable, 65 * time.Second, false}, {http.StatusForbidden, time.Millisecond, false}} {
		synctest.Test(t, func(t *testing.T) {
			store := &flaky{Store: &directory{root: golden}, status: test.status, until: time.Now().Add(test.outage)}
			var left []int64
			state, err := Read(t.Context(), store, Until{}, func(done, total int64) { left = append(left, total-done) })
			if (err == nil) != test.works || test.works && (state.Reached.Revision != 6 || left[0] == 0 || left[len(left)-1] != 0) {
				t.Errorf("%+v: got %+v, %v; the progress had %v bytes left", test, state, err, left)
			}
		})
	}
}

// The dialer connects to the test's server, whatever the name of the host. Each file has its own URL
// as its content.
func TestRequestsGoToTheNamedEndpoint(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Now(), strings.NewReader("http://"+r.Host+r.URL.Path))
	}))
	defer server.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}}
	for _, test := range []struct{ host, style, want string }{
		{"store.test", "auto", "store.test/backups/file"},
		{"store.test", "host", "backups.store.test/file"},
		{"cos.ap-guangzhou.myqcloud.com", "", "backups.cos.ap-guangzhou.myqcloud.com/file"},
		{"s3.eu-west-1.amazonaws.com", "auto", "backups.s3.eu-west-1.amazonaws.com/file"},
		{"s3.eu-west-1.amazonaws.com", "path", "s3.eu-west-1.amazonaws.com/backups/file"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "auto", "backups.s3.dualstack.eu-west-1.amazonaws.com/file"},
	} {
		store, err := openBucket("s3://backups", Access{Endpoint: "http://" + test.host, Region: "eu-west-1", URLStyle: test.style, Keys: Keys{ID: "a", Secret: "b"}}, transport)
		if err != nil {
			t.Fatal(err)
		}
		rest, err := getFrom(t.Context(), store, "file", int64(len("http://")))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(rest); rest.Close() != nil || err != nil || string(got) != test.want {
			t.Errorf("%+v: got %s, %v", test, got, err)
		}
	}
}

func TestEmptyMountPointIsNoArchive(t *testing.T) {
	d := &directory{root: t.TempDir()}
	if _, err := d.check(true); err == nil || !strings.Contains(err.Error(), "nothing is mounted") {
		t.Errorf("got %v", err)
	}
	if mounted, err := d.check(false); mounted || err != nil {
		t.Errorf("got %t, %v", mounted, err)
	}
}
