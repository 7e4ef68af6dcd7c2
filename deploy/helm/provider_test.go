//go:build kubernetes && linux

package helm

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"tally/internal/launch"
	"tally/internal/system/certs"
)

// TestImageHasRootCertificates checks the image's file of roots, and that a node in the image uses
// this file. No public CA signs for a test, so the test adds its own CA to the file.
func TestImageHasRootCertificates(t *testing.T) {
	image := unpackImage(t)
	path := image.files + "/etc/ssl/certs/ca-certificates.crt"
	roots, err := os.ReadFile(path)
	must(t, err)
	var names []string
	for block, rest := pem.Decode(roots); block != nil; block, rest = pem.Decode(rest) {
		root, err := x509.ParseCertificate(block.Bytes)
		must(t, err)
		names = append(names, root.Subject.CommonName)
	}
	for _, name := range []string{"ISRG Root X1", "GTS Root R1", "Amazon Root CA 1", "DigiCert Global Root G2"} {
		if !slices.Contains(names, name) {
			t.Errorf("the image lacks %s, and has %q", name, names)
		}
	}

	run(t, "ip", "link", "set", "lo", "up")
	provider := startProvider(t, "127.0.0.1")
	ca, err := os.ReadFile(provider.caFile)
	must(t, err)
	must(t, write(image.files+"/rules.yaml", "- {groups: [room], may: [read]}\n"))
	for _, test := range []struct{ added, refusal string }{{"", "no keys of the identity provider"}, {string(ca), ""}} {
		must(t, write(path, string(roots)+test.added))
		node, err := launch.Start(logOf("image"), nil, "env", "-u", "SSL_CERT_FILE", "-u", "SSL_CERT_DIR", "chroot",
			"--userspec=65532:65532", image.files, "/bin/tally", "serve",
			"--node-id=n1", "--data-dir=/var/lib/tally", "--http-addr=127.0.0.1:8101", "--peer-addr=127.0.0.1:9101", "--user-rules-file=/rules.yaml",
			"--identity=jwt", "--oidc-issuer="+provider.url, "--oidc-audience=tally")
		must(t, err)
		provider.expectUser(t, caller{client: unverified(time.Minute), url: "http://127.0.0.1:8101"}, "aal1", test.refusal)
		_, err = node.End(syscall.SIGKILL, time.Minute)
		must(t, err)
	}
}

// provider is an identity provider with HTTPS and a CA of its own.
type provider struct {
	url, caFile string
	key         ed25519.PrivateKey
}

func startProvider(t *testing.T, ip string) provider {
	t.Helper()
	dir := t.TempDir()
	must(t, certs.Make(dir, []string{"provider"}, []string{ip}))
	certificate, err := tls.LoadX509KeyPair(certs.CertFile(dir, "provider"), certs.KeyFile(dir, "provider"))
	must(t, err)
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	listener, err := net.Listen("tcp", ip+":0")
	must(t, err)
	p := provider{url: "https://" + listener.Addr().String(), caFile: certs.CAFile(dir), key: private}
	// One document serves as that of discovery and as the set of keys.
	document := map[string]any{"issuer": p.url, "jwks_uri": p.url, "keys": []jose.JSONWebKey{{Key: public}}}
	server := &httptest.Server{Listener: listener, TLS: &tls.Config{Certificates: []tls.Certificate{certificate}}, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(document) }),
	}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return p
}

// expectUser waits until a read with a token of the provider gets an error with the text
// refusal, or succeeds if that is empty.
func (p provider) expectUser(t *testing.T, node caller, aal, refusal string) {
	t.Helper()
	var err error
	node.token, err = jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.MapClaims{
		"iss": p.url, "aud": "tally", "sub": "ann", "aal": aal, "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString(p.key)
	must(t, err)
	until(t, func() error {
		err := node.call("GET", "/v1/groups/room/counters?consistency=stale", "", nil)
		switch {
		case refusal == "":
			return err
		case !strings.Contains(fmt.Sprint(err), refusal):
			return errors.Join(fmt.Errorf("the read is not refused with %q", refusal), err)
		}
		return nil
	})
}
