package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/spf13/cobra"

	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

const javascriptCallers = 512

func (b *bench) javascriptCommand() *cobra.Command {
	c := b.command("javascript", "How much CPU time does the JavaScript client need for a write in Node.js, compared with ioredis?", b.javascript)
	c.Flags().StringVar(&b.old, "old", "", "also measure the client of an older `commit`")
	c.Flags().StringSliceVar(&b.without, "without", nil, "leave out these `systems`: redis")
	c.Flags().StringVar(&b.Profiles, "profile", "", "write a CPU profile of each turn of each client into this `directory`")
	return c
}

// javascript compares the JavaScript client on three nodes with ioredis on one Redis.
func (b *bench) javascript(ctx context.Context) error {
	cluster, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return err
	}
	contenders := []turns.Contender{b.inNode("tally", "sdk/js/src/index.js", cluster)}
	if b.old != "" {
		tree, err := b.Sources(ctx, b.old)
		if err != nil {
			return err
		}
		contenders = append(contenders, b.inNode("tally, "+b.old, tree+"/sdk/js/src/index.js", cluster))
	}
	if b.hasRedis() {
		if _, err := os.Stat("sdk/js/node_modules/ioredis"); err != nil {
			return fmt.Errorf("ioredis is missing; run \"npm ci\" in sdk/js, or pass --without redis: %w", err)
		}
		redis, err := b.redis(ctx)
		if err != nil {
			return err
		}
		contenders = append(contenders, b.inNode("ioredis, batched", "ioredis", redis))
	}
	return b.compare(ctx, fmt.Sprintf("increases by %d callers in one Node.js process", javascriptCallers), contenders)
}

// inNode returns a contender whose turns each start a process that calls the leader of s.
func (b *bench) inNode(name, module string, s *target) turns.Contender {
	costs := &turns.Costs{}
	return turns.Contender{Name: name, Costs: costs, Turn: func(ctx context.Context) (load.Report, error) {
		leader, err := s.leader(ctx)
		if err != nil {
			return load.Report{}, err
		}
		var flags []string
		if b.Profiles != "" {
			flags = []string{"--cpu-prof", "--cpu-prof-dir", b.Profiles}
		}
		command := exec.CommandContext(ctx, "node", append(flags, "bench/javascript.mjs", module, s.Nodes[leader].HTTPAddr,
			strconv.Itoa(javascriptCallers), strconv.FormatInt(b.duration.Milliseconds(), 10))...)
		command.Stderr = os.Stderr
		out, err := command.Output()
		if err != nil {
			return load.Report{}, fmt.Errorf("run node: %w", err)
		}
		var turn struct {
			load.Report
			CPUMicroseconds float64
		}
		if err := json.Unmarshal(out, &turn); err != nil {
			return load.Report{}, fmt.Errorf("node printed %q: %w", out, err)
		}
		costs.Add("client's CPU µs", turn.CPUMicroseconds)
		return turn.Report, nil
	}}
}
