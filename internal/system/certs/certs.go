// Package certs creates the certificates with which nodes prove their IDs: a certificate
// authority (CA), and the certificates that it signs. It is for tests and small
// installations.
//
// A directory holds ca.crt and ca.key, and for each node ID.crt and ID.key, all
// PEM. With ca.key, anyone can make a certificate for any node.
package certs

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tally/counter"
)

const (
	// AuthorityLifetime is how long a new CA is valid.
	AuthorityLifetime = 10 * 365 * 24 * time.Hour
	// NodeLifetime is how long a new certificate of a node is valid.
	NodeLifetime = 2 * 365 * 24 * time.Hour

	// clockSkew is how far new certificates are backdated, to tolerate clock differences between
	// machines.
	clockSkew = time.Hour

	authorityName = "ca" // base name of the CA's files; not allowed as a node ID

	labelBytesMax = 63 // of a label of a DNS name
)

// CertFile returns the path of a node's certificate in dir.
func CertFile(dir, nodeID string) string { return filepath.Join(dir, nodeID+".crt") }

// KeyFile returns the path of a node's private key in dir.
func KeyFile(dir, nodeID string) string { return filepath.Join(dir, nodeID+".key") }

// CAFile returns the path of the CA's certificate in dir.
func CAFile(dir string) string { return CertFile(dir, authorityName) }

// Make issues a certificate for each node, signed by the CA in dir, and replaces existing ones. It
// creates the CA if there is none. If any name is invalid, it changes nothing. hosts is passed to
// Issue. No host may be a node ID, because one node could then impersonate another.
func Make(dir string, nodeIDs, hosts []string) error {
	for _, id := range nodeIDs {
		if err := checkNodeID(id); err != nil {
			return err
		}
	}
	for _, host := range hosts {
		if net.ParseIP(host) == nil && !isDNSName(host) {
			return fmt.Errorf("the host %q is neither a DNS name nor an IP address", host)
		}
		_, err := os.Stat(CertFile(dir, host))
		if err == nil || slices.Contains(nodeIDs, host) {
			return fmt.Errorf("the host %q is also a node ID, so every certificate would be good for that node; give its full name", host)
		}
	}
	authority, err := OpenAuthority(dir)
	for i := 0; i < len(nodeIDs) && err == nil; i++ {
		err = authority.Issue(nodeIDs[i], hosts)
	}
	return err
}

// Expiry returns when the first certificate in a PEM file expires.
func Expiry(path string) (time.Time, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return time.Time{}, err
	}
	block, _ := pem.Decode(data)
	if block == nil {
		return time.Time{}, fmt.Errorf("%s is not PEM", path)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}, fmt.Errorf("%s: %w", path, err)
	}
	return certificate.NotAfter, nil
}

// Authority is a CA with its private key.
type Authority struct {
	dir         string
	certificate *x509.Certificate
	key         crypto.Signer
}

// OpenAuthority reads the CA in dir, or creates a CA if neither its certificate nor its key exists.
// It never overwrites either file.
func OpenAuthority(dir string) (*Authority, error) {
	certificate, certErr := os.ReadFile(CAFile(dir))
	key, keyErr := os.ReadFile(KeyFile(dir, authorityName))
	switch {
	case errors.Is(certErr, fs.ErrNotExist) && errors.Is(keyErr, fs.ErrNotExist):
		return newAuthority(dir)
	case certErr != nil || keyErr != nil:
		return nil, fmt.Errorf("the CA in %s is incomplete: %w; bring back the missing file, or use another directory", dir, errors.Join(certErr, keyErr))
	}
	a, err := parseAuthority(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("the CA in %s cannot be read: %w", dir, err)
	}
	a.dir = dir
	return a, nil
}

func newAuthority(dir string) (*Authority, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	template := newTemplate("Tally CA", AuthorityLifetime)
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	if err := (&Authority{dir: dir, certificate: template}).sign(authorityName, template); err != nil {
		return nil, err
	}
	return OpenAuthority(dir)
}

func parseAuthority(certificate, key []byte) (*Authority, error) {
	certBlock, _ := pem.Decode(certificate)
	keyBlock, _ := pem.Decode(key)
	if certBlock == nil || keyBlock == nil {
		return nil, errors.New("it is not PEM")
	}
	parsed, err := x509.ParseCertificate(certBlock.Bytes)
	if err != nil {
		return nil, err
	}
	private, err := x509.ParsePKCS8PrivateKey(keyBlock.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := private.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("its key is a %T, which cannot sign", private)
	}
	return &Authority{certificate: parsed, key: signer}, nil
}

// Issue creates or replaces a node's certificate and key. hosts are names and IP addresses that the
// certificate carries besides the node ID, for programs that compare host names.
func (a *Authority) Issue(nodeID string, hosts []string) error {
	if err := checkNodeID(nodeID); err != nil {
		return err
	}
	template := newTemplate(nodeID, NodeLifetime)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	template.DNSNames = []string{nodeID}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if !slices.Contains(template.DNSNames, host) {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return a.sign(nodeID, template)
}

// sign creates a key and its certificate, and writes both. An authority without a key is new, and
// signs its own certificate.
func (a *Authority) sign(name string, template *x509.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, key.Public(), cmp.Or(a.key, crypto.Signer(key)))
	if err != nil {
		return err
	}
	return writePair(a.dir, name, der, key)
}

// checkNodeID returns an error if id is invalid or collides with the CA's file names.
func checkNodeID(id string) error {
	if err := counter.CheckNodeID(id); err != nil {
		return errors.New(err.Detail)
	}
	if strings.EqualFold(id, authorityName) { // some file systems ignore the case
		return fmt.Errorf("the node ID %q is the name of the CA's files; choose another ID", id)
	}
	return nil
}

func isDNSName(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > labelBytesMax || strings.HasPrefix(label, "-") || strings.HasSuffix(label, "-") || strings.ContainsAny(label, "/ *:") {
			return false
		}
	}
	return true
}

// newTemplate sets no serial number, so x509.CreateCertificate generates a random one.
func newTemplate(name string, lifetime time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-clockSkew),
		NotAfter:  now.Add(lifetime),
	}
}

// writePair writes the key and then the certificate. A node that reloads between the two writes
// sees a mismatch and keeps its current pair.
func writePair(dir, name string, certificate []byte, key crypto.Signer) error {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := replaceFile(KeyFile(dir, name), "PRIVATE KEY", private, 0o600); err != nil {
		return err
	}
	return replaceFile(CertFile(dir, name), "CERTIFICATE", certificate, 0o644)
}

// replaceFile writes a PEM file atomically.
func replaceFile(path, kind string, der []byte, mode fs.FileMode) error {
	temporary := path + ".tmp"
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.WriteFile(temporary, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
