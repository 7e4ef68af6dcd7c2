package server_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// rotations are the procedures of the manual, by the row of its table.
var rotations = map[string]func(*secured){
	"token": func(s *secured) { s.signIn("jwt", s.read("n1", "jwt")) },
	"JWT secret": func(s *secured) {
		s.rotateSecret("jwt", func(c *server.Config, path string) { c.JWTSecondSecretFile = path })
	},
	"UserSig key": func(s *secured) {
		s.rotateSecret("usersig", func(c *server.Config, path string) { c.UserSigSecondKeyFile = path })
	},
	"guest secret": func(s *secured) {
		s.rotateSecret("guest", func(c *server.Config, path string) { c.GuestSecondSecretFile = path })
	},
	"JWT public key":   (*secured).rotatePublicKey,
	"node certificate": func(s *secured) { s.changeTLSFiles(func(n *clustertest.Node) { s.certify(n, "tls") }) },
	"CA":               (*secured).rotateCA,
	"bucket keys":      (*secured).rotateBucketKeys,
}

func TestEveryCredentialRotatesUnderTraffic(t *testing.T) {
	need.Slow(t)
	page, err := os.ReadFile("../docs/operating/upgrading.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (.+?) \|`).FindAllStringSubmatch(string(page), -1)[1:]
	if len(rows) != len(rotations) {
		t.Fatalf("the manual has the rows %q, and the test has %d", rows, len(rotations))
	}
	runSecured(t, func(s *secured) {
		for _, row := range rows {
			s.t.Log(row[1])
			rotations[row[1]](s)
		}
		s.inTurn(s.restart)
		s.stopClients()

		leader := s.WaitLeader()
		if got, want := leader.Read("room").Counters["likes"], s.likes.Load(); got != want || want == 0 {
			s.t.Errorf("got %d likes, want %d", got, want)
		}
		s.WaitFor("a complete archive", func() bool { return leader.Status().Archive.Revision == leader.Machine().AppliedIndex() })
		store, err := objstore.Open(s.path("archive"), objstore.Access{})
		s.must(err)
		reports, err := archive.Check(s.t.Context(), store, nil)
		if err != nil || len(reports) != 1 || len(reports[0].Ranges) != 1 || len(reports[0].Problems) > 0 {
			s.t.Errorf("the archive: %+v, %v", reports, err)
		}
	})
}

func (s *secured) rotateSecret(kind string, setSecond func(*server.Config, string)) {
	oldToken, oldSecret, secret, second := s.token(kind), s.read("n1", kind), newSecret(), "second-"+kind
	s.inTurn(func(n *clustertest.Node) {
		s.write(n.ID, second, secret)
		n.Configure(func(c *server.Config) { setSecond(c, s.path(n.ID, second)) })
		s.restart(n)
	})
	s.inTurn(func(n *clustertest.Node) {
		s.write(n.ID, kind, secret)
		s.reloadWith(n, second, oldSecret)
		s.signIn(kind, secret)
		s.wantEverywhere(oldToken, "")
	})
	s.inTurn(func(n *clustertest.Node) { s.reloadWith(n, second, secret) })
	s.wantEverywhere(oldToken, counter.Unauthenticated)
}

func (s *secured) rotatePublicKey() {
	oldToken := s.token("public")
	public, private := s.newKeyPair()
	s.inTurn(func(n *clustertest.Node) { s.reloadWith(n, "public", s.read(n.ID, "public")+public) })
	s.signIn("public", private)
	time.Sleep(time.Second) // calls with the old token end
	s.inTurn(func(n *clustertest.Node) { s.reloadWith(n, "public", public) })
	s.wantEverywhere(oldToken, counter.Unauthenticated)
}

func (s *secured) rotateCA() {
	s.must(certs.Make(s.path("new-tls"), nil, nil))
	oldCA, newCA := s.read("tls", "ca.crt"), s.read("new-tls", "ca.crt")
	s.changeTLSFiles(func(n *clustertest.Node) { s.write(n.ID, "ca.crt", oldCA+newCA) })
	s.stopClients()
	s.startClients(oldCA + newCA)
	s.changeTLSFiles(func(n *clustertest.Node) { s.certify(n, "new-tls") })
	s.changeTLSFiles(func(n *clustertest.Node) { s.write(n.ID, "ca.crt", newCA) })
}

// rotateBucketKeys takes the harder case, in which the old keys have already expired.
func (s *secured) rotateBucketKeys() {
	s.bucketKeysExpired.Store(true)
	s.WaitFor("a refused upload", func() bool { return s.WaitLeader().Status().Archive.Error != "" })
	s.inTurn(func(n *clustertest.Node) {
		n.Configure(func(c *server.Config) { c.BucketKeys.ID = "new" })
		s.restart(n)
	})
}

func newSecret() string { return rand.Text() + rand.Text() }

func (s *secured) newKeyPair() (publicPEM, privatePEM string) {
	encode := func(kind string, marshal func(any) ([]byte, error), key any) string {
		der, err := marshal(key)
		s.must(err)
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	public, private, err := ed25519.GenerateKey(nil)
	s.must(err)
	return encode("PUBLIC KEY", x509.MarshalPKIXPublicKey, public), encode("PRIVATE KEY", x509.MarshalPKCS8PrivateKey, private)
}

func TestSecondSecretNeedsAFirst(t *testing.T) {
	for first, change := range map[string]func(*server.Config){
		"jwt-secret-file":   func(c *server.Config) { c.JWTSecondSecretFile = "second" },
		"guest-secret-file": func(c *server.Config) { c.GuestSecondSecretFile = "second" },
		"usersig-key-file":  func(c *server.Config) { c.UserSigSecondKeyFile = "second" },
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		change(&config)
		if err := config.Validate(); err == nil || !strings.HasSuffix(err.Error(), "also set "+first) {
			t.Errorf("without %s: %v", first, err)
		}
	}
}
