package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"tally/bench/internal/rig"
	"tally/bench/internal/wire"
	"tally/client"
	"tally/counter"
	"tally/internal/launch"
)

const (
	groups          = 1000 // number of Tally groups, or of keys in other systems
	batchOperations = 100
)

// variant is a build of Tally with its flags.
type variant struct {
	name, program string
	flags         []string
}

const boltdbName = "tally, boltdb"

// variants returns the variants to compare. The first is this tree with its default settings, and
// the older commit is the last.
func (b *bench) variants(ctx context.Context) ([]variant, error) {
	variants := []variant{{name: "tally", program: b.program}}
	if b.wants("boltdb") {
		variants = append(variants, variant{boltdbName, b.program, []string{"--log-store", "boltdb"}})
	}
	if b.old == "" {
		return variants, nil
	}
	program, err := b.BuildNode(ctx, b.old)
	return append(variants, variant{name: "tally, " + b.old, program: program}), err
}

// tallies starts a cluster of each variant.
func (b *bench) tallies(ctx context.Context) (systems []*target, err error) {
	variants, err := b.variants(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range variants {
		s, err := b.tally(ctx, v.name, v.program, v.flags...)
		if err != nil {
			return nil, err
		}
		s.Reference = v.program != b.program
		systems = append(systems, s)
	}
	return systems, nil
}

// tally starts three nodes of Tally.
func (b *bench) tally(ctx context.Context, name, program string, flags ...string) (*target, error) {
	command := append([]string{program, "--log-level", "warn"}, flags...)
	cluster, err := b.StartTally(ctx, rig.TallyConfig{Command: command, Redis: b.redisPort})
	if err != nil {
		return nil, err
	}
	s := &target{Name: name, Nodes: cluster.Nodes, leader: cluster.Leader, requests: tallyRequests()}
	return s, s.await(ctx, s.Nodes...)
}

// single returns a node that is a cluster of its own, and was not started yet.
func (b *bench) single(program string, flags ...string) (*launch.Node, error) {
	nodes, err := b.NewNodes(1, append([]string{program, "--log-level", "warn"}, flags...)...)
	if err != nil {
		return nil, err
	}
	return nodes[0], nil
}

func tallyRequests() map[string]request {
	return map[string]request{
		"increase": overHTTP(increase(groups)),
		"hot":      overHTTP(increase(1)),
		"batch":    overHTTP(increaseBatch()),
		"read": overHTTP(func(number int) []byte {
			return wire.HTTPRequest(http.MethodGet, "/v1/groups/"+group(number%groups)+"/counters", "")
		}),
	}
}

func (s *target) client() (*client.Client, error) {
	var urls []string
	for _, n := range s.Nodes {
		urls = append(urls, n.URL())
	}
	return client.New(urls)
}

func group(number int) string { return fmt.Sprintf("group:%07d", number) }

// increase increases one counter in each of the first n groups.
func increase(n int) func(number int) []byte {
	return func(number int) []byte {
		return wire.HTTPRequest(http.MethodPost, "/v1/groups/"+group(number%n)+"/counters/likes/increase", "")
	}
}

func batchRequest(operations []string) []byte {
	return wire.HTTPRequest(http.MethodPost, "/v1/batch", `{"operations":[`+strings.Join(operations, ",")+`]}`)
}

// increaseBatch increases a counter in each of 100 groups. The requests are long, so they are created
// in advance.
func increaseBatch() func(number int) []byte {
	var batches [][]byte
	for first := 0; first < groups; first += batchOperations {
		var operations []string
		for i := range batchOperations {
			operations = append(operations, fmt.Sprintf(`{"op":"%s","group":"%s","counters":{"likes":1}}`, counter.Increase, group(first+i)))
		}
		batches = append(batches, batchRequest(operations))
	}
	return func(number int) []byte { return batches[number%len(batches)] }
}
