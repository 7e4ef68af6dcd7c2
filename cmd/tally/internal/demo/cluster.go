package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"tally/client"
	"tally/internal/launch"
	"tally/internal/launch/readyz"
)

// nodesCount is the smallest number of nodes that survives the loss of one.
const nodesCount = 3

// Config configures the cluster.
type Config struct {
	// HTTPPort is the port of the first node on 127.0.0.1. The other nodes use the
	// next two. 0 selects free ports.
	HTTPPort int
	// TempDir is the parent of the temporary directory; "" means the system default.
	TempDir string
	// Log receives a sentence for each event. It is called concurrently and must not
	// call the cluster.
	Log func(text string)
}

// Cluster is the three nodes. Its methods may be called concurrently.
type Cluster struct {
	config Config
	dir    string
	nodes  []*node
	client *client.Client
	failed chan error // receives an error when a node exits unexpectedly

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	background sync.WaitGroup // the observer of leadership
}

// Open starts the nodes and returns when all are ready.
func Open(ctx context.Context, config Config) (_ *Cluster, err error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := &Cluster{config: config, failed: make(chan error, nodesCount)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if c.dir, err = os.MkdirTemp(config.TempDir, "tally-demo-"); err != nil {
		return nil, err
	}
	nodes, err := launch.Nodes(c.dir, nodesCount, config.HTTPPort, program, "serve",
		"--cors-origin", "http://localhost:*,http://127.0.0.1:*", "--log-format", "text")
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		n.Command = append(n.Command, "--redis-addr", n.RedisAddr)
		c.nodes = append(c.nodes, &node{Node: n, state: Running})
	}
	if c.client, err = client.New(c.URLs()); err != nil {
		return nil, err
	}
	for _, n := range c.nodes {
		if err := c.launch(n); err != nil {
			return nil, err
		}
	}
	if err := c.awaitReady(ctx); err != nil {
		return nil, err
	}
	c.background.Go(c.observe)
	return c, nil
}

// readyTimeout is how long the nodes may take to become ready, on a very slow machine.
const readyTimeout = 20 * time.Second

func (c *Cluster) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Close kills the nodes and removes their files.
func (c *Cluster) Close() error {
	c.cancel()
	c.background.Wait()
	var errs []error
	for _, n := range c.nodes {
		n.lifecycle.Lock()
		n.set(Killed, "killed")
		errs = append(errs, n.Kill())
		n.lifecycle.Unlock()
	}
	if c.client != nil {
		errs = append(errs, c.client.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(c.dir))...)
}

// URLs returns the URLs of the nodes, in the order of their IDs.
func (c *Cluster) URLs() (urls []string) {
	for _, n := range c.nodes {
		urls = append(urls, n.URL())
	}
	return urls
}

func (c *Cluster) ids() (ids []string) {
	for _, n := range c.nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// running returns the nodes that are neither killed nor paused.
func (c *Cluster) running() (nodes []*node) {
	for _, n := range c.nodes {
		if n.now() == Running {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func (c *Cluster) node(id string) (*node, error) {
	for _, n := range c.nodes {
		if n.ID == id {
			return n, nil
		}
	}
	return nil, fmt.Errorf("there is no node %q; use one of %v", id, c.ids())
}

// Kill ends a node with SIGKILL. Its files remain.
func (c *Cluster) Kill(id string) error {
	return c.change(id, "killed", Killed, []State{Running, Paused}, func(n *node) error { return n.Kill() })
}

// Pause stops a node with SIGSTOP.
func (c *Cluster) Pause(id string) error {
	return c.change(id, "paused", Paused, []State{Running}, (*node).pause)
}

// Resume continues a paused node with SIGCONT.
func (c *Cluster) Resume(id string) error {
	return c.change(id, "resumed", Running, []State{Paused}, (*node).resume)
}

// Start starts a killed node again with its files. If a majority runs, it waits until the node has
// caught up.
func (c *Cluster) Start(ctx context.Context, id string) error {
	begin := time.Now()
	if err := c.change(id, "started", Running, []State{Killed}, c.launch); err != nil {
		return err
	}
	if len(c.running()) <= nodesCount/2 {
		c.config.Log(fmt.Sprintf("%s can catch up when a second node runs", id))
		return nil
	}
	n, _ := c.node(id)
	if readyz.Wait(ctx, http.DefaultClient, n.URL(), readyz.Reads, readyTimeout) == nil {
		c.config.Log(fmt.Sprintf("%s has caught up, %.2f s after its start", id, time.Since(begin).Seconds()))
	} else {
		c.config.Log(fmt.Sprintf("%s runs but has not caught up yet", id))
	}
	return nil
}

// change runs action and moves the node to the state to. It fails unless the node's current state
// is listed in from.
func (c *Cluster) change(id, what string, to State, from []State, action func(*node) error) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if state := n.now(); !slices.Contains(from, state) {
		return fmt.Errorf("%s is %s, not %s", id, state, from[0])
	}
	n.set(to, what)
	c.config.Log(id + " " + what)
	return action(n)
}

// Transfer transfers leadership to a node.
func (c *Cluster) Transfer(ctx context.Context, id string) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	if state := n.now(); state != Running {
		return fmt.Errorf("%s is %s; choose a running node", id, state)
	}
	c.config.Log("transferring leadership to " + id)
	_, err = c.client.TransferLeadership(ctx, id)
	return err
}
