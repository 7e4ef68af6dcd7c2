// Package tlsfiles reads the certificate of a node, and reads it again when its files change.
package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"tally/internal/encoding/textfile"
	"tally/internal/system/filemode"
)

// Files are the paths of PEM files. The zero value disables TLS.
type Files struct {
	// CA holds the trusted CA certificates; the system roots are not used. It is optional for
	// servers that do not require client certificates.
	CA string
	// Cert has the certificate, followed by intermediate ones if there are any.
	Cert string
	// Key has the private key of the certificate.
	Key string
}

// Enabled reports whether there are files.
func (f Files) Enabled() bool { return f != Files{} }

// Credentials are the content of Files. They are replaced as a whole when files change.
type Credentials struct {
	Certificate *tls.Certificate

	authorities *x509.CertPool    // nil without a CA file
	ca          *x509.Certificate // the root that signed the certificate
	files       []fs.FileInfo     // of the files when they were read
}

// Expires returns when the certificate expires.
func (c *Credentials) Expires() time.Time { return c.Certificate.Leaf.NotAfter }

// stat describes the files. It refuses files that every user of the machine can change, and a key
// that every user can read.
func (f Files) stat() (files []fs.FileInfo, err error) {
	for _, path := range []string{f.CA, f.Cert, f.Key} {
		if path == "" {
			continue
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, filemode.Explain(err)
		}
		check := filemode.CheckWritable
		if path == f.Key {
			check = filemode.CheckPrivate
		}
		if err := check(path, info); err != nil {
			return nil, err
		}
		files = append(files, info)
	}
	return files, nil
}

func unchanged(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// Load reads the files. If there is a CA, it checks that peers with the same CA would accept the
// certificate.
func (f Files) Load() (*Credentials, error) {
	files, err := f.stat() // before reading, so that a change in between is noticed
	if err != nil {
		return nil, err
	}
	c := &Credentials{files: files}
	if f.CA != "" {
		if c.authorities, err = ReadAuthorities(f.CA); err != nil {
			return nil, err
		}
	}
	certificate, err := f.readPair()
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", f.Cert, f.Key, filemode.Explain(err))
	}
	c.Certificate = &certificate
	if f.CA == "" {
		return c, nil
	}
	chain, err := x509.ParseCertificates(bytes.Join(certificate.Certificate, nil))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Cert, err)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		verified, err := c.Verify(chain, usage)
		if err != nil {
			return nil, fmt.Errorf("other nodes would refuse %s: %w", f.Cert, err)
		}
		c.ca = verified[len(verified)-1]
	}
	return c, nil
}

func (f Files) readPair() (tls.Certificate, error) {
	certificate, certErr := textfile.ReadUnicode(f.Cert)
	key, keyErr := textfile.ReadUnicode(f.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

// ReadAuthorities reads a PEM file with certificates. It is stricter than
// CertPool.AppendCertsFromPEM, which skips what it cannot read and would accept half a file.
func ReadAuthorities(path string) (*x509.CertPool, error) {
	data, err := textfile.ReadUnicode(path)
	if err != nil {
		return nil, filemode.Explain(err)
	}
	pool := x509.NewCertPool()
	for found := false; ; found = true {
		block, rest := pem.Decode(data)
		switch {
		case block == nil && bytes.Contains(data, []byte("-----BEGIN")),
			bytes.Count(data[:len(data)-len(rest)], []byte("-----BEGIN")) > 1: // pem.Decode skipped a block
			return nil, fmt.Errorf("%s is cut short or damaged", path)
		case block == nil && !found:
			return nil, fmt.Errorf("%s has no certificate in PEM", path)
		case block == nil:
			return pool, nil
		case block.Type != "CERTIFICATE":
			return nil, fmt.Errorf("%s has a %s; it must have certificates only", path, block.Type)
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		pool.AddCert(certificate)
		data = rest
	}
}

// Verify returns the chain from a node's certificate to an authority in the CA file.
func (c *Credentials) Verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) ([]*x509.Certificate, error) {
	if len(chain) == 0 {
		return nil, errors.New("the other node has no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	chains, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         c.authorities,
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return nil, err
	}
	return chains[0], nil
}
