package server_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/backup/archive"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// tokenKinds name the callers of a secured cluster, and the files that verify their tokens.
var tokenKinds = []string{"jwt", "usersig", "guest", "public"}

// secured is a cluster with every kind of credential, under traffic. Each node has its own files.
type secured struct {
	*clustertest.Cluster
	t           *testing.T
	dir         string
	adminHeader map[string]string
	guestName   string
	stopClients func()

	tokens            sync.Map // by kind
	likes             atomic.Int64
	bucketKeysExpired atomic.Bool // those with which the nodes have begun
}

func runSecured(t *testing.T, scenario func(*secured)) {
	s := &secured{dir: t.TempDir(), adminHeader: map[string]string{}}
	options := clustertest.Options{Stopped: true, Header: s.adminHeader, Configure: s.configure}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		s.t, s.Cluster = t, c
		public, private := s.newKeyPair()
		s.must(certs.Make(s.path("tls"), nil, nil))
		files := map[string]string{
			"jwt": newSecret(), "usersig": newSecret(), "guest": newSecret(), "public": public, "ca.crt": s.read("tls", "ca.crt"),
			"rules": "- {who: [guests, users], groups: [room], may: [read, increase], max: 1}",
		}
		for _, n := range c.Nodes() {
			for name, text := range files {
				s.write(n.ID, name, text)
			}
			s.certify(n, "tls")
			n.Start()
		}
		s.signIn("jwt", files["jwt"])
		c.WaitAgree()
		s.signIn("usersig", files["usersig"])
		s.signIn("guest", "")
		s.signIn("public", private)
		s.startClients(files["ca.crt"])
		defer func() { s.stopClients() }()
		scenario(s)
	})
}

func (s *secured) configure(c *server.Config) {
	file := func(name string) string { return s.path(c.NodeID, name) }
	c.CommitTimeout = 100 * time.Millisecond // fewer empty messages to simulate
	c.PeerTLSCA, c.PeerTLSCert, c.PeerTLSKey = file("ca.crt"), file("node.crt"), file("node.key")
	c.HTTPTLSCert, c.HTTPTLSKey = c.PeerTLSCert, c.PeerTLSKey
	c.Identity, c.JWTSecretFile, c.JWTKeyFiles = server.IdentityJWT, file("jwt"), []string{file("public")}
	c.UserSigUsers, c.UserSigKeyFile, c.SDKAppID = true, file("usersig"), 1400000000
	c.GuestSecretFile, c.UserRulesFile = file("guest"), file("rules")
	c.UserReadsMax = 0 // wantEverywhere reads faster than a user may
	c.BackupTo, c.BucketKeys.ID = s.path("archive"), "old"
	c.Between.Archive = func(store archive.Store) archive.Store {
		if c.BucketKeys.ID == "old" {
			return expiringStore{store, &s.bucketKeysExpired}
		}
		return store
	}
}

// expiringStore refuses uploads after its keys have expired.
type expiringStore struct {
	archive.Store
	expired *atomic.Bool
}

func (s expiringStore) Put(ctx context.Context, name string, content io.Reader) error {
	if s.expired.Load() {
		return errors.New("the keys have expired")
	}
	return s.Store.Put(ctx, name, content)
}

func (s *secured) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *secured) path(names ...string) string { return filepath.Join(s.dir, filepath.Join(names...)) }

func (s *secured) read(folder, name string) string {
	text, err := os.ReadFile(s.path(folder, name))
	s.must(err)
	return string(text)
}

func (s *secured) write(folder, name, text string) {
	s.must(os.MkdirAll(s.path(folder), 0o700))
	s.must(os.WriteFile(s.path("temporary"), []byte(text), 0o600))
	s.must(os.Rename(s.path("temporary"), s.path(folder, name)))
}

func (s *secured) certify(n *clustertest.Node, caFolder string) {
	s.must(certs.Make(s.path(caFolder), []string{n.ID}, nil))
	s.write(n.ID, "node.crt", s.read(caFolder, n.ID+".crt"))
	s.write(n.ID, "node.key", s.read(caFolder, n.ID+".key"))
}

func (s *secured) reloadWith(n *clustertest.Node, name, text string) {
	s.write(n.ID, name, text)
	s.must(n.Process().Reload())
}

func (s *secured) restart(n *clustertest.Node) {
	s.must(n.Close())
	n.Start()
	s.WaitFor(n.ID+" to be ready", n.Process().Cluster().IsReady)
}

// inTurn makes a step on one node after the other. In between, every node must serve every caller.
func (s *secured) inTurn(step func(*clustertest.Node)) {
	for _, n := range s.Nodes() {
		step(n)
		time.Sleep(time.Second)
		for _, kind := range tokenKinds {
			s.wantEverywhere(s.token(kind), "")
		}
	}
}

// changeTLSFiles is inTurn for files that the nodes load by themselves.
func (s *secured) changeTLSFiles(step func(*clustertest.Node)) {
	s.inTurn(step)
	time.Sleep(5 * time.Second)
}

func (s *secured) wantEverywhere(token string, want counter.Code) {
	s.t.Helper()
	for _, n := range s.Nodes() {
		if reply := n.DoWith(bearer(token), http.MethodGet, "/v1/groups/room/counters", ""); reply.Status == 0 || reply.Code != want {
			s.t.Fatalf("%s: got %v, want the code %q", n.ID, reply, want)
		}
	}
}

func (s *secured) token(kind string) string {
	token, _ := s.tokens.Load(kind)
	return token.(string)
}

// signIn gives a caller a new token, signed with key. A guest gets theirs from n1 instead.
func (s *secured) signIn(kind, key string) {
	mint := func(read func(string) (identity.Key, error)) string {
		s.write("backend", "key", key)
		signer, err := read(s.path("backend", "key"))
		s.must(err)
		token, err := identity.Mint(signer, identity.Claims{User: kind, Role: identity.RoleAdmin, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
		s.must(err)
		return token
	}
	switch kind {
	case "jwt":
		s.tokens.Store(kind, mint(identity.ReadSecret))
		s.adminHeader["Authorization"] = "Bearer " + s.token(kind)
	case "public":
		s.tokens.Store(kind, mint(identity.ReadPrivateKey))
	case "usersig":
		s.tokens.Store(kind, userSig(s.t, key, "ann"))
	case "guest":
		s.tokens.Store(kind, s.renewGuest())
	}
}

func (s *secured) renewGuest() string {
	header := map[string]string{"Authorization": ""}
	if s.guestName != "" {
		header = bearer(s.token("guest"))
	}
	var guest struct{ User, Token string }
	reply := s.Node("n1").DoWith(header, http.MethodPost, "/v1/guests", "")
	s.must(json.Unmarshal(reply.Body, &guest))
	if !reply.OK() || s.guestName != "" && guest.User != s.guestName {
		s.t.Fatalf("the guest %q got %s", s.guestName, reply.Body)
	}
	s.guestName = guest.User
	return guest.Token
}

// startClients lets each caller count likes over TLS, until stopClients. No call may fail.
func (s *secured) startClients(caPEM string) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(caPEM))
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return s.Network().Host("client").Dial(ctx, addr)
		},
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	s.stopClients = func() {
		stopped.Store(true)
		running.Wait()
		transport.CloseIdleConnections()
	}
	for _, kind := range tokenKinds {
		calls, err := client.New([]string{"https://n1:8101", "https://n2:8101", "https://n3:8101"},
			client.WithHTTPClient(&http.Client{Transport: transport}),
			client.WithTokenSource(func(context.Context) (string, error) { return s.token(kind), nil }))
		s.must(err)
		running.Go(func() {
			defer func() { _ = calls.Close() }()
			for ; !stopped.Load(); time.Sleep(500 * time.Millisecond) {
				if _, err := calls.Increase(s.t.Context(), "room", map[string]int64{"likes": 1}); err != nil {
					s.t.Errorf("%s: %v", kind, err)
					return
				}
				s.likes.Add(1)
			}
		})
	}
}
