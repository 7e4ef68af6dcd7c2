package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"tally/bench/internal/turns"
)

const javascriptCallers = 512

// javascript compares the JavaScript client with ioredis. Both make writes that are safe to retry.
func (b *bench) javascript(ctx context.Context) error {
	if _, err := os.Stat("sdk/js/node_modules/ioredis"); err != nil {
		return fmt.Errorf("ioredis is missing; run \"npm ci\" in sdk/js: %w", err)
	}
	return b.withBoth(ctx, func(urls, primary []string) error {
		contenders := []turns.Contender{
			b.inNode("ioredis with idempotency keys, batched", "ioredis", primary),
			b.inNode("tally", "sdk/js/src/index.js", urls),
		}
		if b.old != "" {
			tree, err := b.Sources(ctx, b.old)
			if err != nil {
				return err
			}
			contenders = append(contenders, b.inNode("tally, client of "+b.old, tree+"/sdk/js/src/index.js", urls))
		}
		return turns.Compare(ctx, os.Stdout, fmt.Sprintf("changes by %d callers in one Node.js process", javascriptCallers), b.rounds, contenders)
	})
}

// inNode returns a contender that runs each turn in a new process of javascript.mjs.
func (b *bench) inNode(name, module string, addresses []string) turns.Contender {
	node := []string{"node"}
	if b.Profiles != "" {
		node = append(node, "--cpu-prof", "--cpu-prof-dir", b.Profiles)
	}
	arguments := []string{"bench/clients/javascript.mjs", module, fmt.Sprint(javascriptCallers), fmt.Sprint(b.duration.Milliseconds())}
	return inProcess(name, slices.Concat(node, arguments, addresses))
}
