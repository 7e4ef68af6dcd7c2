package health_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"time"

	"tally/internal/system/certs"
	"tally/server"
)

// validity is the lifetime of a certificate, before and after the beginning of a scene.
type validity struct{ age, left time.Duration }

// certify gives all nodes peer certificates with the validity of the incident.
func (s *scene) certify() {
	dir := s.t.TempDir()
	load := func(name string) tls.Certificate {
		pair, err := tls.LoadX509KeyPair(certs.CertFile(dir, name), certs.KeyFile(dir, name))
		s.must(err)
		return pair
	}
	for _, n := range s.Nodes() {
		s.must(certs.Make(dir, []string{n.ID}, nil))
		ca, leaf := load("ca"), load(n.ID).Leaf
		leaf.NotBefore, leaf.NotAfter = time.Now().Add(-s.certificates.age), time.Now().Add(s.certificates.left)
		der, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, leaf.PublicKey, ca.PrivateKey)
		s.must(err)
		s.must(os.WriteFile(certs.CertFile(dir, n.ID), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
		n.Configure(func(c *server.Config) {
			c.PeerTLSCA, c.PeerTLSCert, c.PeerTLSKey = certs.CAFile(dir), certs.CertFile(dir, n.ID), certs.KeyFile(dir, n.ID)
		})
	}
}

// requireUnknownSecret restarts nodes with a secret for which no client has a token.
func (s *scene) requireUnknownSecret(ids ...string) {
	path := filepath.Join(s.t.TempDir(), "secret")
	s.must(os.WriteFile(path, []byte(rand.Text()+rand.Text()), 0o600))
	for _, id := range ids {
		n := s.Node(id)
		n.Configure(func(c *server.Config) { c.Identity, c.JWTSecretFile = server.IdentityJWT, path })
		n.Restart()
		s.WaitFor(id+" to be ready", n.Process().Cluster().IsReady)
	}
}
