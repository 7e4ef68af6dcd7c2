package objstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/testkit/pipenet"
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

// bucketAt returns a store whose requests go to a handler, without a network, so that time can be virtual.
func bucketAt(t *testing.T, encryption string, handler http.HandlerFunc) Store {
	network := pipenet.New()
	listener, err := network.Host("store.test").Listen("store.test:80")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return network.Host("node").Dial(ctx, address)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	store, err := openBucket("s3://backups", Access{Endpoint: "http://store.test", Region: "eu-west-1", Encryption: encryption, Keys: Keys{ID: "a", Secret: "b"}}, transport)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestUploadsRequestEncryption(t *testing.T) {
	for setting, want := range map[string]string{
		"": " ", "AES256": "AES256 ", "aws:kms": "aws:kms ", "aws:kms:arn:aws:kms:eu-west-1:1:key/2": "aws:kms arn:aws:kms:eu-west-1:1:key/2",
		"aws:kms:dsse": "aws:kms:dsse ", "aws:kms:dsse:alias/backups": "aws:kms:dsse alias/backups",
	} {
		requested := make(chan string, 1)
		store := bucketAt(t, setting, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			requested <- r.Header.Get("X-Amz-Server-Side-Encryption") + " " + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
			w.WriteHeader(http.StatusForbidden)
		})
		for _, size := range []int{1, partBytes} { // a multipart upload asks in its first request
			_ = store.Put(t.Context(), "file", bytes.NewReader(make([]byte, size)))
			if got := <-requested; got != want {
				t.Errorf("%q with %d bytes: the headers are %q, want %q", setting, size, got, want)
			}
		}
	}
}

func TestEmptyPagesAreProgress(t *testing.T) {
	for pause, want := range map[time.Duration]error{stallTimeout / 2: nil, 2 * stallTimeout: errStalled} {
		synctest.Test(t, func(t *testing.T) {
			store := bucketAt(t, "", func(w http.ResponseWriter, r *http.Request) {
				select {
				case <-time.After(pause):
				case <-r.Context().Done():
				}
				page := "<Contents><Key>file</Key></Contents>"
				if token := r.FormValue("continuation-token"); len(token) < 10 {
					page = "<IsTruncated>true</IsTruncated><NextContinuationToken>" + token + "x</NextContinuationToken>"
				}
				_, _ = io.WriteString(w, "<ListBucketResult>"+page+"</ListBucketResult>")
			})
			if files, err := store.List(t.Context(), ""); !errors.Is(err, want) || err == nil && len(files) != 1 {
				t.Errorf("with %v for each page: got %v, %v", pause, files, err)
			}
		})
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
