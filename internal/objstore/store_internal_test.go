package objstore

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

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
		rest, err := GetFrom(t.Context(), store, "file", int64(len("http://")))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(rest); rest.Close() != nil || err != nil || string(got) != test.want {
			t.Errorf("%+v: got %s, %v", test, got, err)
		}
	}
}

func TestEmptyMountPointIsNoArchive(t *testing.T) {
	d := &Directory{root: t.TempDir(), timeout: stallTimeout}
	if _, err := d.Check(t.Context(), true); err == nil || !strings.Contains(err.Error(), "nothing is mounted") {
		t.Errorf("got %v", err)
	}
	if mounted, err := d.Check(t.Context(), false); mounted || err != nil {
		t.Errorf("got %t, %v", mounted, err)
	}
}
