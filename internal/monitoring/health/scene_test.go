package health_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/access/identity"
	"tally/internal/backup/archive"
	"tally/internal/monitoring/health"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// scene is an incident that is being played.
type scene struct {
	incident
	*clustertest.Cluster
	t          *testing.T
	metrics    *scraper
	archiveDir string
	dataDir    string // if onFiles
}

func (s *scene) configureNode(c *server.Config) {
	c.CommitTimeout = 200 * time.Millisecond // fewer empty messages to simulate
	c.BackupTo = s.archiveDir
	c.Metrics = s.metrics.newRegistry(c.NodeID)
	if s.onFiles {
		c.OpenStorage = func(config storage.Config) (*storage.Store, error) {
			config.Dir = filepath.Join(s.dataDir, config.NodeID)
			return storage.Open(config)
		}
	}
	if s.configure != nil {
		s.configure(c)
	}
}

// absentStore refuses uploads while it is away.
type absentStore struct {
	archive.Store
	away *atomic.Bool
}

func (s absentStore) Put(ctx context.Context, name string, content io.Reader) error {
	if s.away.Load() {
		return errors.New("the store is away")
	}
	return s.Store.Put(ctx, name, content)
}

// brokenOnceStore ends its first download of a log object early.
type brokenOnceStore struct {
	archive.Store
	downloads *atomic.Int64
}

func (s brokenOnceStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.Contains(name, "/log-") && s.downloads.Add(1) == 1 {
		return http.NoBody, nil
	}
	return s.Store.Get(ctx, name)
}

// asked returns the node that clients and the console would ask: the first that knows a leader.
func (s *scene) asked() *clustertest.Node {
	running := s.Running()
	return running[max(0, slices.IndexFunc(running, func(n *clustertest.Node) bool { return n.LeaderID() != "" }))]
}

// judge returns the findings that the console gets, and those of a client with all endpoints.
func (s *scene) judge() (console, client []counter.Finding) {
	var overview counter.Overview
	asked := s.asked()
	s.must(json.Unmarshal(asked.Do(http.MethodGet, "/v1/cluster/overview", "").Body, &overview))
	facts := health.Facts{Cluster: asked.Status(), Reports: overview.Nodes}
	for _, n := range s.Running() {
		if reply := n.Do(http.MethodGet, "/v1/cluster", ""); reply.Code == counter.Unauthenticated {
			facts.Refusals = append(facts.Refusals, health.Refusal{Endpoint: n.ID, Reason: reply.Detail})
		} else if view := n.Status(); len(view.Members) > 0 { // the client reports an error otherwise
			facts.Views = append(facts.Views, health.View{Endpoint: n.ID, Cluster: view})
		}
	}
	return overview.Findings, health.Judge(facts, health.DefaultLimits())
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) wantExit(id string) { s.t.Log(s.Node(id).WaitFailure()) }

func (s *scene) makeLeader(n *clustertest.Node) {
	s.WaitFor(n.ID+" to lead", func() bool { return s.WaitLeader() == n || n.TransferLeadership(n.MemberID()).OK() })
}

// crashLeader crashes and starts the leader. After a minute, the next node leads.
func (s *scene) crashLeader() {
	nodes, leader, end := s.Nodes(), s.WaitLeader(), time.After(time.Minute)
	leader.Restart()
	s.makeLeader(nodes[(slices.Index(nodes, leader)+1)%len(nodes)])
	<-end
}

// increase makes some changes.
func (s *scene) increase(times int) {
	leader := s.WaitLeader()
	for range times {
		if reply := leader.Increase("traffic", "n", 1); !reply.OK() {
			s.t.Fatal(reply)
		}
	}
}

// flipBit corrupts an entry in the log of a running node.
func (s *scene) flipBit(id string) {
	const group = "a-name-that-is-easy-to-find"
	s.WaitLeader().Increase(group, "n", 1)
	s.increase(5)
	s.WaitAgree()
	segments, err := filepath.Glob(filepath.Join(s.dataDir, id, "log.wal", "*.wal"))
	s.must(err)
	for _, path := range segments {
		content, err := os.ReadFile(path)
		s.must(err)
		if at := bytes.Index(content, []byte(group)); at >= 0 {
			file, err := os.OpenFile(path, os.O_WRONLY, 0)
			s.must(err)
			_, err = file.WriteAt([]byte{content[at] ^ 1}, int64(at))
			s.must(errors.Join(err, file.Close()))
			return
		}
	}
	s.t.Fatalf("%v lack the entry", segments)
}

// surges lets a crowd like something every ten seconds, for a minute. It returns how many were refused.
func (s *scene) surges(count, users int, timeout string) int64 {
	var refused atomic.Int64
	leader, end := s.Node("n1"), time.After(time.Minute)
	for _, follower := range s.Others(leader) {
		s.Delay(leader, follower, 100*time.Millisecond)
	}
	for range count {
		next := time.After(10 * time.Second)
		var crowd sync.WaitGroup
		for user := range users {
			crowd.Go(func() {
				header := map[string]string{identity.UserHeader: fmt.Sprint("u", user), "X-Tally-Timeout": timeout}
				if leader.DoWith(header, http.MethodPost, "/v1/groups/live/counters/likes/increase", "").Code == counter.Overloaded {
					refused.Add(1)
				}
			})
		}
		crowd.Wait()
		<-next
	}
	<-end
	return refused.Load()
}

// overload makes surges of more impatient users than the leader can answer in time.
func (s *scene) overload(surges int) {
	if s.surges(surges, 1200, "90ms") == 0 {
		s.t.Fatal("nobody was refused")
	}
}

func (s *scene) fillState() {
	leader := s.WaitLeader()
	for batch := 0; ; batch++ {
		var operations []string
		for i := range 1000 {
			operations = append(operations, fmt.Sprintf(`{"op":"increase","group":"post:%d:%d","counters":{"n":1}}`, batch, i))
		}
		reply := leader.Do(http.MethodPost, "/v1/batch", `{"operations":[`+strings.Join(operations, ",")+`]}`)
		if reply.Code == counter.StateFull {
			return
		}
		if !reply.OK() {
			s.t.Fatal(reply)
		}
	}
}

// fillIdempotencyTable sends more keys than the table holds, none of them a UUIDv7.
func (s *scene) fillIdempotencyTable() {
	node := s.WaitLeader().Process().Cluster()
	operations := []counter.Operation{{Kind: counter.Increase, Group: "traffic", Counters: []counter.Counter{{Key: "n", Value: 1}}}}
	mutations := make([]*counter.Mutation, 4096)
	for sent := 0; sent <= fsm.IdempotencyEntriesMax; sent += len(mutations) {
		for i := range mutations {
			mutations[i] = &counter.Mutation{Operations: operations, IdempotencyKey: strconv.Itoa(sent + i)}
		}
		if _, errs := node.ProposeAll(s.t.Context(), mutations); errs[len(errs)-1] != nil {
			s.t.Fatal(errs[len(errs)-1])
		}
	}
}
