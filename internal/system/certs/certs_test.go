package certs_test

import (
	"bytes"
	"crypto/tls"
	"os"
	"slices"
	"strings"
	"testing"

	"tally/internal/system/certs"
)

func TestMakeAddsNodesAndKeepsTheCA(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Make(dir, []string{"n1", "n2"}, []string{"db.example", "10.0.0.1"}); err != nil {
		t.Fatal(err)
	}
	ca := read(t, certs.CAFile(dir))
	first := read(t, certs.CertFile(dir, "n1"))
	if err := certs.Make(dir, []string{"n3", "n1"}, nil); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(ca, read(t, certs.CAFile(dir))) {
		t.Error("the CA was replaced")
	}
	if bytes.Equal(first, read(t, certs.CertFile(dir, "n1"))) {
		t.Error("the certificate of n1 was not renewed")
	}
	pair, err := tls.LoadX509KeyPair(certs.CertFile(dir, "n2"), certs.KeyFile(dir, "n2"))
	if err != nil || !slices.Equal(pair.Leaf.DNSNames, []string{"n2", "db.example"}) || len(pair.Leaf.IPAddresses) != 1 {
		t.Errorf("n2 has the names %v and %v, error %v", pair.Leaf.DNSNames, pair.Leaf.IPAddresses, err)
	}
	for _, id := range []string{"ca", "n1", "n3"} {
		if info, err := os.Stat(certs.KeyFile(dir, id)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the key of %s: %v, error %v", id, info.Mode(), err)
		}
	}
}

func TestMakeChangesNothingForNamesThatCannotBeUsed(t *testing.T) {
	for _, test := range []struct {
		name         string
		nodes, hosts []string
		want         string
	}{
		{"no node ID", []string{"n1", "n/2"}, nil, "letters, digits"},
		{"the files of the CA", []string{"ca"}, nil, "choose another ID"},
		{"the same files on macOS", []string{"CA"}, nil, "choose another ID"},
		{"a host that is a node", []string{"n1", "n2"}, []string{"n2"}, "also a node ID"},
		{"a host that is none", []string{"n1"}, []string{"*"}, "neither a DNS name"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := certs.Make(dir, test.nodes, test.hosts); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want one with %q", err, test.want)
			}
			if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
				t.Errorf("files %v, error %v", files, err)
			}
		})
	}
}

// TestHalfACAIsNotReplaced: certificates that it signed may be in use.
func TestHalfACAIsNotReplaced(t *testing.T) {
	for _, missing := range []func(string) string{certs.CAFile, func(dir string) string { return certs.KeyFile(dir, "ca") }} {
		dir := t.TempDir()
		if err := certs.Make(dir, []string{"n1"}, nil); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(missing(dir)); err != nil {
			t.Fatal(err)
		}
		if err := certs.Make(dir, []string{"n2"}, nil); err == nil || !strings.Contains(err.Error(), "incomplete") {
			t.Errorf("without %s: error %v", missing(dir), err)
		}
	}
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
