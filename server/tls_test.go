package server_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"strings"
	"testing"

	"tally/internal/system/certs"
	"tally/server"
)

// TestTokensNeedTLS: off loopback, a node starts only if nobody can read the tokens of its clients,
// or with Insecure.
func TestTokensNeedTLS(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Make(dir, []string{"n1", "n2"}, nil); err != nil {
		t.Fatal(err)
	}
	secret := dir + "/secret"
	if err := os.WriteFile(secret, []byte(strings.Repeat("k", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	withCertificate := func(c *server.Config) {
		c.HTTPTLSCert, c.HTTPTLSKey = certs.CertFile(dir, "n1"), certs.KeyFile(dir, "n1")
	}
	for name, test := range map[string]struct {
		change func(*server.Config)
		want   string // in the error, "" for none
	}{
		"nothing":                    {func(*server.Config) {}, "set http-tls-cert and http-tls-key, set tls-terminated"},
		"on loopback":                {func(c *server.Config) { c.HTTPAddr = "127.0.0.1:8101" }, ""},
		"insecure":                   {func(c *server.Config) { c.Insecure = true }, ""},
		"a certificate":              {withCertificate, ""},
		"a certificate, insecure":    {func(c *server.Config) { withCertificate(c); c.Insecure = true }, ""},
		"an HTTP URL":                {func(c *server.Config) { withCertificate(c); c.AdvertiseHTTPURL = "http://n1:8101" }, "begin it with https://"},
		"a certificate without key":  {func(c *server.Config) { c.HTTPTLSCert = certs.CertFile(dir, "n1") }, "needs both"},
		"a key without certificate":  {func(c *server.Config) { c.HTTPTLSKey = certs.KeyFile(dir, "n1") }, "needs both"},
		"another key":                {func(c *server.Config) { withCertificate(c); c.HTTPTLSKey = certs.KeyFile(dir, "n2") }, "private key does not match"},
		"a proxy":                    {func(c *server.Config) { c.TLSTerminated, c.AdvertiseHTTPURL = true, "https://example.org" }, ""},
		"a proxy that is not known":  {func(c *server.Config) { c.TLSTerminated = true }, "needs advertise-http-url"},
		"a proxy without encryption": {func(c *server.Config) { c.TLSTerminated, c.AdvertiseHTTPURL = true, "http://example.org" }, "begin it with https://"},
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		config.HTTPAddr, config.Identity, config.JWTSecretFile = "10.0.0.1:8101", server.IdentityJWT, secret
		test.change(&config)
		if err := config.Validate(); (err != nil) != (test.want != "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

// TestNodeAdvertisesHTTPS: with a certificate, the node's URL begins with https, and clients that
// trust the CA reach it there.
func TestNodeAdvertisesHTTPS(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Make(dir, []string{"n1"}, []string{"127.0.0.1"}); err != nil {
		t.Fatal(err)
	}
	config := server.Default()
	config.DataDir, config.HTTPAddr, config.PeerAddr = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
	config.HTTPTLSCert, config.HTTPTLSKey = certs.CertFile(dir, "n1"), certs.KeyFile(dir, "n1")
	config.Fatal = func(err error) { t.Error(err) }
	n, err := server.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	if !strings.HasPrefix(n.HTTPURL(), "https://127.0.0.1:") {
		t.Errorf("the URL is %s", n.HTTPURL())
	}
	data, err := os.ReadFile(certs.CAFile(dir))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(data)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport}).Get(n.HTTPURL() + "/livez")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("got %d", response.StatusCode)
	}
}
