package sharesearch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"

	"tally/client"
	"tally/cmd/tally/internal/bulk"
	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// caller uses a node as programs do. In requests, GROUP stands for its current group.
type caller struct {
	t      *testing.T
	node   *clustertest.Node
	redis  redis.Conn
	client *client.Client
	group  string
	names  int
}

// withCaller starts a node in virtual time.
func withCaller(t *testing.T, use func(*caller)) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) {
		c.RedisAddr, c.RedisAllowFlushDB0 = c.NodeID+":6381", true
	}}
	clustertest.Run(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
		c, host := &caller{t: t, node: cluster.WaitLeader()}, cluster.Network().Host("caller")
		conn, err := host.Dial(t.Context(), c.node.ID+":6381")
		c.must(err)
		c.redis = redis.NewConn(conn, 0, 0)
		defer func() { _ = c.redis.Close() }()
		transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }}
		defer transport.CloseIdleConnections()
		c.client, err = client.New([]string{c.node.ID + ":8101"}, client.WithHTTPClient(&http.Client{Transport: transport}), client.WithoutDiscovery())
		c.must(err)
		defer func() { _ = c.client.Close() }()
		use(c)
	})
}

func (c *caller) must(err error) {
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *caller) newName() string {
	c.names++
	return fmt.Sprint("n", c.names, ".")
}

// response is what a move has told the caller.
type response struct {
	refusal string // "" after success
	value   any    // of the last Redis command
}

// batch sends operations, which are JSON objects without their braces and their group.
func (c *caller) batch(operations ...string) response {
	start := `{"group":"` + c.group + `",`
	reply := c.node.Do(http.MethodPost, "/v1/batch", `{"operations":[`+start+strings.Join(operations, "},"+start)+`}]}`)
	if !reply.OK() && (!reply.Definite || reply.Code == counter.InvalidRequest) {
		c.t.Fatalf("%s: %v", operations, reply)
	}
	return response{refusal: string(reply.Code)}
}

// commands sends Redis commands, which are separated by semicolons, until one fails.
func (c *caller) commands(text string) (r response) {
	for command := range strings.SplitSeq(strings.ReplaceAll(text, "GROUP", c.group), ";") {
		words := strings.Fields(command)
		value, err := c.redis.Do(words[0], redis.Args{}.AddFlat(words[1:])...)
		if refusal, ok := errors.AsType[redis.Error](err); ok {
			return response{refusal: string(refusal)}
		}
		c.must(err)
		r.value = value
	}
	return r
}

func (c *caller) export(withUsers bool) string {
	export, err := bulk.ReadBackup(c.t.Context(), c.client.Backup, c.group, withUsers)
	c.must(err)
	var file bytes.Buffer
	c.must(export.Write(&file, bulk.JSONLines))
	return file.String()
}

// load imports a file. It leaves out the checks of the command, so that the node's laws decide.
func (c *caller) load(file string) response {
	table, err := bulk.Parse([]byte(strings.ReplaceAll(file, "GROUP", c.group)), time.Now(), bulk.Options{})
	c.must(err)
	err = table.Write(c.t.Context(), c.client, func(int, int) {})
	if errors.Is(err, counter.CounterInUse) {
		return response{refusal: string(counter.CounterInUse)}
	}
	c.must(err)
	return response{}
}
