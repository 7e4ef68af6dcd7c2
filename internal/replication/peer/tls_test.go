package peer_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/peer"
	"tally/internal/system/certs"
	"tally/internal/system/tlsfiles"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/peertest"
)

// issue creates certificates for nodes in dir, and a CA if there is none.
func issue(t *testing.T, dir string, ids ...string) {
	t.Helper()
	ca, err := certs.OpenAuthority(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		if err := ca.Issue(id, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// tlsOf returns a function that gives a port the certificate of a node in dir.
func tlsOf(dir, id string) func(*peer.Config) {
	return func(config *peer.Config) {
		config.NodeID = id
		config.TLS = tlsfiles.Files{CA: certs.CAFile(dir), Cert: certs.CertFile(dir, id), Key: certs.KeyFile(dir, id)}
	}
}

func TestNodesAuthenticateEachOther(t *testing.T) {
	for _, test := range []struct {
		name   string
		n1, n2 func(ours, theirs string) func(*peer.Config) // n1 calls n2
		after  time.Duration                                // before the call; certificates expire after an hour
		reason string                                       // of the failure; empty: the call succeeds
		class  string                                       // in the metrics of n2
	}{
		{"one CA", certificate("n1"), certificate("n2"), 0, "", ""},
		{"a caller of another CA", certificateOfOthers("n1"), certificate("n2"), 0, "certificates of the same CA", "tls"},
		{"a called node of another CA", certificate("n1"), certificateOfOthers("n2"), 0, "certificates of the same CA", "tls"},
		{"a caller without TLS", nil, certificate("n2"), 0, "the connection ended", "tls"},
		{"a called node without TLS", certificate("n1"), nil, 0, "if it runs without the --peer-tls flags", "garbage"},
		{"a caller with the certificate of another node", certificate("n3"), certificate("n2"), 0, "n1 shows a certificate for n3", "tls"},
		{"a called node with the certificate of another", certificate("n1"), certificate("n3"), 0, "n2 shows a certificate for n3", "by_remote"},
		{"certificates that are still valid", certificate("n1"), certificate("n2"), 50 * time.Minute, "", ""},
		{"certificates that have expired", certificate("n1"), certificate("n2"), 70 * time.Minute, "expired", "tls"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, theirs := t.TempDir(), t.TempDir()
				issue(t, ours, "n1", "n2", "n3")
				issue(t, theirs, "n1", "n2")
				time.Sleep(certs.NodeLifetime - time.Hour)
				c := newCluster(t)
				registry := prometheus.NewRegistry()
				n1 := c.open("n1", configured(test.n1, ours, theirs))
				c.open("n2", func(config *peer.Config) {
					config.Registerer = registry
					if test.n2 != nil {
						test.n2(ours, theirs)(config)
					}
				})
				time.Sleep(test.after)
				reply, err := n1.Call(peertest.Within(time.Second), "n2", peertest.Echo, []byte("hi"))
				if test.reason == "" {
					if err != nil || string(reply) != "hi" {
						t.Errorf("reply %q, error %v", reply, err)
					}
					return
				}
				if !errors.Is(err, peer.ErrNotSent) || !strings.Contains(err.Error(), test.reason) {
					t.Errorf("error %v, want one with %q", err, test.reason)
				}
				synctest.Wait()
				if got := metrictest.Value(t, registry, "tally_peer_handshakes_refused_total", "in", test.class); got != 1 {
					t.Errorf("n2 refused %v connections for %s, want 1", got, test.class)
				}
			})
		})
	}
}

// A hello from another cluster can stop a node's service, so it counts only with a matching certificate.
func TestOtherClustersNeedTheirCertificates(t *testing.T) {
	claim := peer.Claim{Index: 1 << 50, Replaces: "a"}
	for _, test := range []struct {
		name, caller, called string // the last two name certificates
		calls                int32  // that n2 notices
		want                 peer.Claim
	}{
		{"right certificates", "n1", "n2", 2, claim},
		{"a wrong certificate of the caller", "n3", "n2", 0, peer.Claim{}},
		{"a wrong certificate of the called node", "n1", "n3", 2, peer.Claim{}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, c := t.TempDir(), newCluster(t)
				issue(t, dir, "n1", "n2", "n3")
				var calls atomic.Int32
				n1 := c.open("n1", tlsOf(dir, test.caller))
				c.open("n2", func(config *peer.Config) {
					tlsOf(dir, test.called)(config)
					hello := peertest.Hello("n2")
					hello.ClusterID = "another"
					config.Self = func() peer.Hello { return hello }
					config.OnOtherCluster = func(peer.Hello) { calls.Add(1) }
					config.Claim = func(peer.Hello) peer.Claim { calls.Add(1); return claim }
				})
				hello, err := n1.Identify(peertest.Within(time.Second), peertest.Address("n2"))
				if hello.Claim != test.want || (err == nil) != (test.called == "n2") {
					t.Errorf("the claim is %+v, and the error %v", hello.Claim, err)
				}
				if _, err := n1.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); !errors.Is(err, peer.ErrNotSent) || calls.Load() != test.calls {
					t.Errorf("the error is %v, and n2 has noticed %d calls, want %d", err, calls.Load(), test.calls)
				}
			})
		})
	}
}

func certificate(id string) func(ours, theirs string) func(*peer.Config) {
	return func(ours, _ string) func(*peer.Config) { return tlsOf(ours, id) }
}

func certificateOfOthers(id string) func(ours, theirs string) func(*peer.Config) {
	return func(_, theirs string) func(*peer.Config) { return tlsOf(theirs, id) }
}

func configured(change func(ours, theirs string) func(*peer.Config), ours, theirs string) func(*peer.Config) {
	if change == nil {
		return nil
	}
	return change(ours, theirs)
}

// TestNothingIsReadBeforeTheTLSHandshake: a complete hello without TLS gets no answer, and the
// bytes after it reach no handler.
func TestNothingIsReadBeforeTheTLSHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		issue(t, dir, "n2")
		c := newCluster(t)
		c.open("n2", tlsOf(dir, "n2"))
		conn, err := c.Network.Host("stranger").Dial(t.Context(), peertest.Address("n2"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, rawHello(rawTypeHello, rawStream, rawBody(peertest.Hello("n9")))+rawHello(4, rawStream, "")+aHeartbeat); err != nil {
			t.Fatal(err)
		}
		if reply, err := io.ReadAll(conn); len(reply) > 0 || isTimeout(err) {
			t.Errorf("reply %q, error %v", reply, err)
		}
		if n := c.streamed.Load(); n != 0 {
			t.Errorf("%d bytes reached the handler", n)
		}
		if _, ok := c.received("n2", "n9"); ok {
			t.Error("the port met a node that has no certificate")
		}
	})
}

// TestStreamsRunOverTLS sends more over an encrypted stream than one TLS record holds.
func TestStreamsRunOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		issue(t, dir, "n1", "n2")
		c := newCluster(t)
		n1 := c.open("n1", tlsOf(dir, "n1"))
		c.open("n2", tlsOf(dir, "n2"))
		conn, err := n1.OpenStream(peertest.Within(time.Second), rawStream, "n2", peertest.Address("n2"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		sent := strings.Repeat("entries ", 8<<10)
		if _, err := io.WriteString(conn, sent); err != nil {
			t.Fatal(err)
		}
		echo := make([]byte, len(sent))
		if _, err := io.ReadFull(conn, echo); err != nil || string(echo) != sent {
			t.Errorf("the echo of %d bytes is different, error %v", len(sent), err)
		}
	})
}

// TestChangedTLSFilesAreUsed: after a change of the CA, old connections are closed and new
// ones need the new CA, without a restart.
func TestChangedTLSFilesAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, next := t.TempDir(), t.TempDir()
		issue(t, dir, "n1", "n2", "n3")
		issue(t, next, "n1", "n2")
		c := newCluster(t)
		registry := prometheus.NewRegistry()
		n1 := c.open("n1", func(config *peer.Config) { tlsOf(dir, "n1")(config); config.Registerer = registry })
		c.open("n2", tlsOf(dir, "n2"))
		n3 := c.open("n3", func(config *peer.Config) {
			stays := t.TempDir()
			copyFiles(t, dir, stays, "ca", "n3")
			tlsOf(stays, "n3")(config)
		})
		for _, port := range []*peer.Port{n1, n3} {
			if _, err := port.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
				t.Fatal(err)
			}
		}

		copyFiles(t, next, dir, "ca", "n1", "n2")
		time.Sleep(10 * time.Second)
		if _, err := n1.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
			t.Errorf("both nodes have the new files: %v", err)
		}
		if _, err := n3.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err == nil {
			t.Error("a node of the old CA is still connected")
		}
		if days := metrictest.Value(t, registry, "tally_peer_tls_expiry_seconds", "node") / (24 * 60 * 60); days < 729 || days > 730 {
			t.Errorf("the certificate expires in %v days", days)
		}
		if days := metrictest.Value(t, registry, "tally_peer_tls_lifetime_seconds", "node") / (24 * 60 * 60); days < 730 || days > 731 {
			t.Errorf("the certificate is valid for %v days", days)
		}
	})
}

// TestBrokenTLSFilesChangeNothing: the port keeps the old certificates until the files are
// correct.
func TestBrokenTLSFilesChangeNothing(t *testing.T) {
	for _, test := range []struct {
		name  string
		spoil func(t *testing.T, dir, next string)
	}{
		{"half a CA", func(t *testing.T, dir, _ string) {
			whole, err := os.ReadFile(certs.CAFile(dir))
			if err != nil {
				t.Fatal(err)
			}
			write(t, certs.CAFile(dir), append(whole, whole[:len(whole)/2]...))
		}},
		{"half a CA before a whole one", func(t *testing.T, dir, _ string) {
			whole, err := os.ReadFile(certs.CAFile(dir))
			if err != nil {
				t.Fatal(err)
			}
			write(t, certs.CAFile(dir), []byte(string(whole[:len(whole)/2])+"\n"+string(whole)))
		}},
		{"an empty certificate", func(t *testing.T, dir, _ string) { write(t, certs.CertFile(dir, "n1"), nil) }},
		{"no key", func(t *testing.T, dir, _ string) {
			if err := os.Remove(certs.KeyFile(dir, "n1")); err != nil {
				t.Fatal(err)
			}
		}},
		{"a certificate without its key", func(t *testing.T, dir, next string) {
			data, err := os.ReadFile(certs.CertFile(next, "n1"))
			if err != nil {
				t.Fatal(err)
			}
			write(t, certs.CertFile(dir, "n1"), data)
		}},
		{"a CA that every user can change", func(t *testing.T, dir, _ string) {
			if err := os.Chmod(certs.CAFile(dir), 0o646); err != nil {
				t.Fatal(err)
			}
		}},
		{"a key that every user can read", func(t *testing.T, dir, _ string) {
			if err := os.Chmod(certs.KeyFile(dir, "n1"), 0o604); err != nil {
				t.Fatal(err)
			}
		}},
		{"a CA that did not sign the certificate", func(t *testing.T, dir, next string) { copyFiles(t, next, dir, "ca") }},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, next := t.TempDir(), t.TempDir()
				issue(t, dir, "n1", "n2")
				issue(t, next, "n1")
				kept := t.TempDir()
				copyFiles(t, dir, kept, "ca", "n1", "n2")
				c := newCluster(t)
				registry := prometheus.NewRegistry()
				n1 := c.open("n1", func(config *peer.Config) { tlsOf(dir, "n1")(config); config.Registerer = registry })
				c.open("n2", tlsOf(kept, "n2"))

				test.spoil(t, dir, next)
				time.Sleep(10 * time.Second)
				if _, err := n1.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
					t.Errorf("the old certificates do not work any more: %v", err)
				}
				if got := metrictest.Value(t, registry, "tally_peer_tls_files_broken"); got != 1 {
					t.Errorf("the metric says %v, want 1", got)
				}
				copyFiles(t, kept, dir, "ca", "n1")
				time.Sleep(10 * time.Second)
				if got := metrictest.Value(t, registry, "tally_peer_tls_files_broken"); got != 0 {
					t.Errorf("the metric says %v with whole files, want 0", got)
				}
			})
		})
	}
}

func TestPortNeedsACertificateForItsNode(t *testing.T) {
	dir := t.TempDir()
	issue(t, dir, "n1", "n2")
	c := newCluster(t)
	config := c.Config("n1")
	tlsOf(dir, "n2")(&config)
	config.NodeID = "n1"
	port, err := peer.Open(config)
	if err == nil {
		peertest.Close(t, port)
	}
	if err == nil || !strings.Contains(err.Error(), "a certificate for n2, and the node ID is n1") {
		t.Errorf("error %v", err)
	}
}

// copyFiles copies the certificates and keys with these names.
func copyFiles(t *testing.T, from, to string, names ...string) {
	t.Helper()
	for _, name := range names {
		for _, end := range []string{".key", ".crt"} {
			data, err := os.ReadFile(filepath.Join(from, name+end))
			if err != nil {
				t.Fatal(err)
			}
			write(t, filepath.Join(to, name+end), data)
		}
	}
}

func write(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}
