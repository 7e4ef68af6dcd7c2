package httpapi

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func testLocator(t testing.TB) (*locator, *strings.Builder) {
	var log strings.Builder
	l, err := newLocator([]string{"10.0.0.9", "::ffff:10.1.0.0/112", "2001:db8:f::/48", "fe80::9%eth0"}, hclog.New(&hclog.LoggerOptions{Output: &log}))
	if err != nil {
		t.Fatal(err)
	}
	return l, &log
}

func forwardedBy(peer string, lines ...string) *http.Request {
	return &http.Request{RemoteAddr: peer + ":1234", Header: http.Header{"X-Forwarded-For": lines}}
}

func TestAddressOfAVisitor(t *testing.T) {
	const untrusted, malformed = "add it to --trusted-proxy", "has no IP address"
	for _, test := range []struct{ peer, header, want, warning string }{
		{"10.0.0.9", "203.0.113.1", "203.0.113.1", ""},
		{"10.0.0.9", "203.0.113.1:50123", "203.0.113.1", ""},
		{"10.0.0.9", "[2001:db8::1]:50123", "2001:db8::1", ""},
		{"10.0.0.9", "[2001:db8::1]", "2001:db8::1", ""},
		{"10.0.0.9", "2001:db8::1:50123", "2001:db8::1", ""},
		{"[::ffff:10.0.0.9]", "::ffff:203.0.113.1", "203.0.113.1", ""},
		{"[2001:db8:f::1]", "198.51.100.7, 203.0.113.1:80 , 10.1.2.3:443", "203.0.113.1", ""},
		{"10.0.0.9", "198.51.100.7\n203.0.113.1\n10.1.2.3", "203.0.113.1", ""},
		{"10.0.0.9", "10.1.2.3", "10.1.2.3", ""},
		{"[fe80::9%eth0]", "203.0.113.1", "203.0.113.1", ""},
		// A visitor can write anything before its own address.
		{"10.0.0.9", "nonsense, 203.0.113.1", "203.0.113.1", ""},
		{"10.0.0.9", "198.51.100.7, 192.168.0.5", "192.168.0.5", ""},
		{"203.0.113.1", "198.51.100.7", "203.0.113.1", ""},

		{"10.0.0.8", "203.0.113.1", "10.0.0.8", untrusted},
		{"127.0.0.1", "203.0.113.1", "127.0.0.1", untrusted},
		{"10.0.0.9", "203.0.113.1, unknown", "10.0.0.9", malformed},
		{"10.0.0.9", "for=203.0.113.1, 10.1.2.3", "10.1.2.3", malformed},
		{"10.0.0.9", "", "10.0.0.9", malformed},
	} {
		l, log := testLocator(t)
		got := l.locate(forwardedBy(test.peer, strings.Split(test.header, "\n")...), nil)
		if got.String() != test.want || !strings.Contains(log.String(), test.warning) || test.warning == "" && log.Len() > 0 {
			t.Errorf("%q from %s: got %v and the log %q, want %s and %q", test.header, test.peer, got, log, test.want, test.warning)
		}
	}
}

func TestWarningsAboutProxiesAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, log := testLocator(t)
		for range 20 {
			l.locate(forwardedBy("10.0.0.8", "203.0.113.1"), nil)
			l.locate(forwardedBy("10.0.0.9", "unknown"), nil)
			time.Sleep(warningInterval / 10) // virtual
		}
		if got := strings.Count(log.String(), "[WARN]"); got != 4 {
			t.Errorf("%d warnings, want two of each:\n%s", got, log)
		}
	})
}

// FuzzForwardedFor: a visitor cannot choose its address, whatever it sends.
func FuzzForwardedFor(f *testing.F) {
	for _, seed := range []string{"", "10.0.0.9", "[::1]:80,", "[:", "fe80::1%eth0"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		l, _ := testLocator(t)
		visitor := netip.MustParseAddr("203.0.113.1")
		for _, r := range []*http.Request{forwardedBy("203.0.113.1", header), forwardedBy("10.0.0.9", header+", 203.0.113.1:80")} {
			if got := l.locate(r, nil); got != visitor {
				t.Errorf("%q: got %v", r.Header, got)
			}
		}
		if got := l.locate(forwardedBy("10.0.0.9", header), nil); !got.IsValid() {
			t.Errorf("%q gives no address", header)
		}
	})
}
