package serve

import (
	"strings"
	"testing"

	"tally/server"
)

func TestContainerOnLoopbackPrintsTheFlagsThatOpenIt(t *testing.T) {
	for name, test := range map[string]struct {
		url    string
		change func(*server.Config)
		want   string // the flags; empty: no advice
	}{
		"the defaults": {"http://127.0.0.1:8101", func(*server.Config) {},
			"--http-addr :8101 --advertise-http-url http://localhost:8101 --insecure"},
		"another port and a URL": {"http://tally:80", func(c *server.Config) { c.HTTPAddr, c.AdvertiseHTTPURL = "localhost:80", "http://tally:80" },
			"--http-addr :80 --insecure"},
		"TLS and tokens": {"https://127.0.0.1:8101", func(c *server.Config) { c.Identity, c.HTTPTLSCert = server.IdentityJWT, "n1.crt" },
			"--http-addr :8101 --advertise-http-url https://localhost:8101"},
		"every address":  {"http://localhost:8101", func(c *server.Config) { c.HTTPAddr = ":8101" }, ""},
		"behind a proxy": {"https://example.org", func(c *server.Config) { c.TLSTerminated = true }, ""},
	} {
		config := server.Default()
		test.change(&config)
		var out output
		p := &Program{Environ: []string{"container=podman"}, Stdout: &out}
		p.printQuickStart(test.url, config)
		_, rest, _ := strings.Cut(out.String(), "\n  serve ")
		if flags, _, _ := strings.Cut(rest, "\n"); flags != test.want {
			t.Errorf("%s: got the flags %q, want %q", name, flags, test.want)
		}
	}
}
