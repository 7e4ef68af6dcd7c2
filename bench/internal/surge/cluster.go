package surge

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"tally/bench/internal/offer"
	"tally/bench/internal/rig"
	"tally/internal/launch"
)

const viewerRules = `
- groups: ["` + offer.Room + `"]
  keys: [likes]
  may: [increase]
  max: 1
- groups: ["` + offer.Room + `"]
  keys: [viewers]
  may: [contribute]
  max: 1
  ttl: 30s
- groups: ["` + offer.Room + `"]
  may: [read, watch]
`

// contributorRules are not for all crowds, because they would add the user to each event of a watch.
const contributorRules = `
- groups: ["` + offer.Room + `"]
  keys: [likes]
  may: [contribute, contributors]
  max: 9223372036854775807
`

// Rules returns the user rules of the nodes that a crowd calls.
func Rules(action offer.Action) []byte {
	if action == offer.Contribute {
		return []byte(viewerRules + contributorRules)
	}
	return []byte(viewerRules)
}

// cluster is the nodes of Tally in one round.
type cluster struct {
	*rig.Tally
	victims, survivors []*launch.Node
	proxies            proxies
}

func (r *run) startCluster(ctx context.Context, s subject) (*cluster, error) {
	config := rig.TallyConfig{Command: s.node, Redis: s.callers.Action == offer.Redis, Tokens: s.kind == crowd, TLS: s.tls && !s.proxied}
	if config.Tokens {
		rules := filepath.Join(r.rig.Dir, "rules.yaml")
		if err := os.WriteFile(rules, Rules(s.callers.Action), 0o600); err != nil {
			return nil, err
		}
		config.Command = slices.Concat(s.node, []string{"--user-rules-file", rules})
	}
	if s.callers.Browsers {
		config.Command = append(config.Command, "--cors-origin", offer.Origin)
	}
	if s.socketTaps {
		config.Command = append(config.Command, "--socket-requests")
	}
	if s.proxied {
		config.Command = append(config.Command, "--trusted-proxy", proxySources)
	}
	tally, err := r.rig.StartTally(ctx, config)
	return &cluster{Tally: tally}, err
}

// introduce returns the callers with what they must know about the cluster.
func (c *cluster) introduce(ctx context.Context, s subject) (offer.Callers, error) {
	leader, err := c.Leader(ctx)
	callers := s.callers
	callers.SecretFile, callers.CAFile = c.SecretFile, c.CAFile
	if s.proxied {
		callers.Addrs, callers.CAFile = c.proxies.addrs, c.proxies.caFile
		return callers, err
	}
	for i, n := range c.Nodes {
		// The JavaScript client stays with a random node, and a round must be like its capacity runs.
		if s.kind == nodeService && i == leader {
			continue
		}
		addr := n.HTTPAddr
		if callers.Action == offer.Redis {
			addr = n.RedisAddr
		}
		callers.Addrs = append(callers.Addrs, addr)
	}
	return callers, err
}

func (c *cluster) chooseVictim(ctx context.Context, v victim) error {
	leader, err := c.Leader(ctx)
	for i, n := range c.Nodes {
		if v == theLeader && i == leader || v == aFollower && i == (leader+1)%len(c.Nodes) {
			c.victims = append(c.victims, n)
		} else {
			c.survivors = append(c.survivors, n)
		}
	}
	return err
}

// leaderships returns how many elections the survivors have won. It waits for a leader first, so that
// a cluster that has lost its leader counts an election.
func (c *cluster) leaderships(ctx context.Context) (int, error) {
	if err := c.Await(ctx, c.survivors...); err != nil {
		return 0, err
	}
	return c.sumOf(ctx, c.survivors, "tally_cluster_leaderships_total")
}

// sumOf adds up a metric of the nodes, and saves all their metrics.
func (c *cluster) sumOf(ctx context.Context, nodes []*launch.Node, metric string) (sum int, _ error) {
	for _, n := range nodes {
		var metrics []byte
		scrape := func(ctx context.Context) (err error) {
			metrics, err = c.Call(ctx, n, http.MethodGet, "/metrics")
			return err
		}
		if err := rig.Until(ctx, scrape, n); err != nil {
			return 0, err
		}
		value, err := rig.Metric(metrics, metric)
		if err := errors.Join(err, os.WriteFile(n.DataDir+".metrics", metrics, 0o644)); err != nil {
			return 0, err
		}
		sum += int(value)
	}
	return sum, nil
}

// closeCluster kills the processes, keeps the nodes' logs and metrics, and removes their data.
func (r *run) closeCluster(c *cluster, name string) error {
	c.proxies.kill()
	err := rig.Kill(c.Nodes)
	for _, n := range c.Nodes {
		for _, file := range []string{n.Log, n.DataDir + ".metrics"} {
			if text, missing := os.ReadFile(file); missing == nil {
				err = errors.Join(err, r.keep(name, filepath.Base(file), text))
			}
		}
	}
	return errors.Join(err, os.RemoveAll(c.Dir()))
}

// keep writes a file of the named round, if logs are wanted.
func (r *run) keep(name, file string, text []byte) error {
	if r.Logs == "" {
		return nil
	}
	dir := filepath.Join(r.Logs, name)
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, file), text, 0o644))
}
