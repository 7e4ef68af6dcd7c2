package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// timeout is long, so that a busy machine does not fail the test.
const timeout = 5 * time.Minute

// eventsInMemory is how many events a node keeps in memory. A phase of the test makes more.
const eventsInMemory = 100

// TestMain lets the test start this program as a consumer.
func TestMain(m *testing.M) {
	if os.Getenv("BILLING_CONSUMER") != "" {
		main()
		return
	}
	m.Run()
}

// TestBilling kills the consumer, the leader, and the whole cluster while customers use their quotas.
func TestBilling(t *testing.T) {
	database, db := startPostgres(t)
	nodes, tally := startCluster(t)
	hook := &receiver{notices: map[string]string{}}
	webhook := httptest.NewServer(hook)
	defer webhook.Close()
	var log string // of the newest consumer
	startConsumer := func() *launch.Process {
		log = filepath.Join(t.TempDir(), "log")
		return start(t, log, []string{"BILLING_CONSUMER=1"}, os.Args[0], "-endpoints", strings.Join(urls(nodes), ","), "-database", database, "-webhook", webhook.URL)
	}
	consumer := startConsumer()
	await.True(t, "the line that the README waits for", func() bool {
		output, _ := os.ReadFile(log)
		return strings.Contains(string(output), "billing has reached")
	})
	_, err := db.Exec(`INSERT INTO quotas VALUES ('ann', 'calls', 100), ('bob', 'calls', 900), ('eve', 'calls', 1000000000)`)
	check(t, err)

	var batches atomic.Int64
	var stopped atomic.Bool
	var customers sync.WaitGroup
	stop := func() {
		stopped.Store(true)
		customers.Wait()
	}
	defer stop()
	customers.Go(func() {
		for !stopped.Load() {
			if _, err := tally.Batch(t.Context(), calls, client.OnceIn(calls[0].Group, fmt.Sprint("event-", batches.Load()), time.Hour)); err != nil {
				t.Error(err)
				return
			}
			batches.Add(1)
		}
	})
	phase := func() {
		until := batches.Load() + eventsInMemory
		await.True(t, "more usage", func() bool { return batches.Load() >= until || t.Failed() })
	}
	catchUp := func(consumers ...*launch.Process) {
		until := batches.Load()
		await.True(t, "the consumer", func() bool {
			for _, p := range consumers {
				if exit, ended := p.Exit(); ended {
					t.Fatalf("the consumer has ended: %s", exit.Output)
				}
			}
			return count(db, `SELECT sum(amount) FROM usage WHERE customer = 'ann'`) >= until
		})
	}

	phase()
	catchUp(consumer)
	kill(t, consumer)
	phase()
	consumer, mistake := startConsumer(), startConsumer()
	catchUp(consumer, mistake)

	leader := leaderOf(t, nodes, tally)
	check(t, leader.Kill())
	phase()
	check(t, leader.Start())
	catchUp(consumer, mistake)
	kill(t, consumer)
	kill(t, mistake)

	phase()
	for _, n := range nodes {
		check(t, n.Kill())
	}
	consumer = startConsumer()
	for _, n := range nodes {
		check(t, n.Start())
	}
	phase()
	stop()
	catchUp(consumer)

	for customer, each := range map[string]int64{"ann": 1, "bob": 2, "eve": 3} {
		counted, err := tally.Counter(prefix+customer, "calls").Get(t.Context())
		check(t, err)
		if billed := count(db, `SELECT sum(amount) FROM usage WHERE customer = $1`, customer); billed != counted || billed != each*batches.Load() {
			t.Errorf("%s made %d calls; Tally has %d, and PostgreSQL %d", customer, each*batches.Load(), counted, billed)
		}
		const explained = `SELECT count(id) FROM (SELECT id FROM events WHERE customer = $1 GROUP BY id HAVING sum(amount) = $2) AS ids`
		if listed := count(db, explained, customer, each); listed != batches.Load() {
			t.Errorf("%d of the %d events of %s are listed with their amounts", listed, batches.Load(), customer)
		}
	}
	await.True(t, "an empty outbox", func() bool { return count(db, `SELECT count(*) FROM outbox`) == 0 })
	if got, want := hook.accepted(), []string{"ann used 80 of 100", "bob used 720 of 900"}; !slices.Equal(got, want) {
		t.Errorf("the webhook has accepted %q, want %q", got, want)
	}
}

// calls makes one call for ann, two for bob, and three for eve, after a refund.
var calls = []counter.Operation{
	client.OpIncrease(prefix+"ann", map[string]int64{"calls": 1}),
	client.OpIncrease(prefix+"bob", map[string]int64{"calls": 2}),
	client.OpIncrease("other", map[string]int64{"calls": 1}),
	client.OpIncrease(prefix+"eve", map[string]int64{"calls": 5}),
	client.OpDecrease(prefix+"eve", map[string]int64{"calls": 2}),
}

// TestPageIsStoredOnce lets several consumers store the same page at the same time.
func TestPageIsStoredOnce(t *testing.T) {
	_, db := startPostgres(t)
	_, err := db.Exec(schema)
	check(t, err)
	page := client.ChangePage{Cursor: "8", Events: []client.Event{
		{Event: counter.Event{Kind: counter.Increase, Group: prefix + "ann", Key: "calls", Value: 7, Delta: 7}},
		{Event: counter.Event{Kind: counter.Delete, Group: prefix + "ann", Key: "calls", Expired: true}},
		{Event: counter.Event{Kind: counter.Set, Group: prefix + "ann", Key: "calls", Value: 50}},
	}}
	var consumers sync.WaitGroup
	for range 4 {
		consumers.Go(func() {
			if err := storePage(t.Context(), db, "", page); err != nil && !errors.Is(err, errOvertaken) {
				t.Error(err)
			}
		})
	}
	consumers.Wait()
	if billed := count(db, `SELECT sum(amount) FROM usage`); billed != 7 {
		t.Errorf("%d calls are billed, want 7", billed)
	}
}

// TestOnlyUsageIsBilled runs a call that fails after its daily quota has expired, a call that uses a part
// of its hold, and the undo of a delete with the real "tally import --merge".
func TestOnlyUsageIsBilled(t *testing.T) {
	_, db := startPostgres(t)
	_, err := db.Exec(schema + `; INSERT INTO quotas VALUES ('ann', 'tokens', 5000), ('bob', 'calls', 1000)`)
	check(t, err)
	nodes, tally := startCluster(t)
	dir := t.TempDir()
	backup := filepath.Join(dir, "before.csv")
	check(t, os.WriteFile(backup, []byte("group,key,value\nusage:bob,calls,850\n"), 0o600))
	if output, err := exec.Command("go", "-C", "../..", "build", "-o", dir, "./cmd/tally").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	run := func(arguments string, more ...string) {
		t.Helper()
		command := exec.Command(filepath.Join(dir, "tally"), append(strings.Fields(arguments), more...)...)
		command.Env = append(os.Environ(), "TALLY_ENDPOINTS="+strings.Join(urls(nodes), ","))
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("tally %s: %v\n%s", arguments, err, output)
		}
	}
	run("increase usage:ann tokens=4000 --hold failed --ttl 1h")
	run("increase usage:ann tokens=0 --ttl 1s")
	await.True(t, "the quota to expire", func() bool {
		_, err := tally.Counter(prefix+"ann", "tokens").Get(t.Context())
		return errors.Is(err, counter.CounterNotFound)
	})
	run("increase usage:ann tokens=3000 --hold call --ttl 1h")
	run("confirm usage:ann call tokens=2500")
	run("increase usage:bob calls=850")
	run("delete usage:bob calls")
	run("import --merge --merge-id undo --sums calls", backup)
	run("increase usage:bob calls=10")
	run("increase usage:end calls=1")

	ctx, cancel := context.WithCancel(t.Context())
	var consumer sync.WaitGroup
	defer consumer.Wait()
	defer cancel()
	consumer.Go(func() {
		if err := copyUsage(ctx, db, tally, client.After(0)); ctx.Err() == nil {
			t.Error(err)
		}
	})
	await.True(t, "the consumer", func() bool { return count(db, `SELECT count(*) FROM usage WHERE customer = 'end'`) == 1 || t.Failed() })
	for customer, want := range map[string]int64{"ann": 2500, "bob": 860} {
		billed := count(db, `SELECT sum(amount) FROM usage WHERE customer = $1`, customer)
		listed := count(db, `SELECT sum(amount) FROM events WHERE customer = $1`, customer)
		notices := count(db, `SELECT count(*) FROM outbox WHERE notice->>'customer' = $1`, customer)
		if billed != want || listed != want || notices != 1 {
			t.Errorf("%s: %d are billed and %d listed, with %d notices; want %d, and one notice", customer, billed, listed, notices, want)
		}
	}
}

func TestCheckFlags(t *testing.T) {
	for _, c := range []struct {
		rest    []string
		webhook string
		since   time.Duration
		valid   bool
	}{
		{valid: true},
		{webhook: "https://example.org/quota", since: time.Hour, valid: true},
		{rest: []string{"dbname=billing", "-since", "24h"}},
		{since: -time.Hour},
		{webhook: "127.0.0.1:9000/quota"},
		{webhook: "localhost:9000/quota"},
		{webhook: "ftp://example.org"},
	} {
		if err := checkFlags(c.rest, c.webhook, c.since); (err == nil) != c.valid {
			t.Errorf("%+v: the error is %v", c, err)
		}
	}
}

// receiver is a webhook that refuses the first attempt of each notice.
type receiver struct {
	mu      sync.Mutex
	notices map[string]string // by ID; "" if it was only refused
}

func (h *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var notice struct {
		ID, Customer string
		Used, Quota  int64
	}
	if err := json.NewDecoder(r.Body).Decode(&notice); err != nil || notice.ID != r.Header.Get("Idempotency-Key") {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.notices[notice.ID]; !known {
		h.notices[notice.ID] = ""
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	h.notices[notice.ID] = fmt.Sprintf("%s used %d of %d", notice.Customer, notice.Used, notice.Quota)
}

func (h *receiver) accepted() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Values(h.notices))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// count returns the number that a query selects, or -1.
func count(db *sql.DB, query string, arguments ...any) (n int64) {
	if db.QueryRow(query, arguments...).Scan(&n) != nil {
		return -1
	}
	return n
}

// start starts a program that ends with the test. If the test fails, it shows the program's output.
func start(t *testing.T, log string, env []string, command ...string) *launch.Process {
	p, err := launch.Start(log, env, command[0], command[1:]...)
	check(t, err)
	t.Cleanup(func() {
		exit, err := p.End(syscall.SIGINT, timeout)
		if check(t, err); t.Failed() {
			t.Logf("%s:\n%s", command, exit.Output)
		}
	})
	return p
}

func kill(t *testing.T, p *launch.Process) {
	_, err := p.End(syscall.SIGKILL, timeout)
	check(t, err)
}

// startPostgres starts a server that listens only on a socket in its own directory.
func startPostgres(t *testing.T) (database string, db *sql.DB) {
	initdb, err := exec.LookPath("initdb")
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(debian) > 0 {
		initdb = debian[len(debian)-1]
	} else if err != nil {
		need.Missing(t, "PostgreSQL is missing")
	}
	dir, err := os.MkdirTemp("", "billing") //nolint:usetesting // unlike t.TempDir, another user can reach it
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	var as []string
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		check(t, os.Chown(dir, nobody, nobody))
		as = strings.Fields(fmt.Sprintf("setpriv --reuid %d --regid %[1]d --clear-groups --pdeathsig keep", nobody))
	}
	data, log := filepath.Join(dir, "data"), filepath.Join(t.TempDir(), "log")
	exit, err := start(t, log, nil, slices.Concat(as, []string{initdb, "--no-sync", "--no-locale", "-E", "UTF8", "-A", "trust", "-U", "billing", data})...).Wait(timeout)
	if err != nil || exit.Code != 0 {
		t.Fatalf("initdb: %v, %v", exit, err)
	}
	postgres := filepath.Join(filepath.Dir(initdb), "postgres")
	server := start(t, log, nil, slices.Concat(as, []string{postgres, "-D", data, "-k", dir, "-p", "5432", "-h", "", "-F"})...)
	database = fmt.Sprintf("host=%s port=5432 user=billing dbname=postgres sslmode=disable", dir)
	db, err = sql.Open("postgres", database)
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	await.True(t, "PostgreSQL", func() bool {
		if exit, ended := server.Exit(); ended {
			t.Fatalf("postgres: %v", exit)
		}
		return db.Ping() == nil
	})
	return database, db
}

// startCluster starts three nodes whose memory and log are too short for a consumer that was away.
func startCluster(t *testing.T) ([]*launch.Node, *client.Client) {
	dir := t.TempDir()
	if output, err := exec.Command("go", "-C", "../..", "build", "-o", dir, "./cmd/node").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	nodes, err := launch.Nodes(dir, 3, 0, filepath.Join(dir, "node"), "--history", "1h", "--watch-events-max", fmt.Sprint(eventsInMemory),
		"--snapshot-threshold", "50", "--snapshot-interval", "200ms", "--trailing-logs", "50")
	check(t, err)
	for _, n := range nodes {
		check(t, n.Start())
		t.Cleanup(func() { check(t, n.Kill()) })
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for _, n := range nodes {
		check(t, n.AwaitReady(ctx))
	}
	tally, err := client.New(urls(nodes), client.WithTimeout(timeout))
	check(t, err)
	t.Cleanup(func() { check(t, tally.Close()) })
	return nodes, tally
}

func urls(nodes []*launch.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.URL())
	}
	return all
}

func leaderOf(t *testing.T, nodes []*launch.Node, tally *client.Client) *launch.Node {
	var status counter.Cluster
	await.True(t, "a leader", func() bool {
		var err error
		status, err = tally.Cluster(t.Context())
		return err == nil && status.Leader != nil
	})
	return nodes[slices.IndexFunc(nodes, func(n *launch.Node) bool { return n.ID == status.Leader.ID })]
}
