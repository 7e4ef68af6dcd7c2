//go:build packages

package deploy

import (
	"context"
	"flag"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

var unpacked = flag.String("unpacked", "", "the `directory` of an unpacked release, without the processor at its end")

// TestPackageForARM64 runs n1 from the package for arm64. It leads, is killed, reads its log again, and
// must have the same state hash as the nodes that run natively.
func TestPackageForARM64(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	emulated := *unpacked + "arm64/tally"
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, *unpacked+runtime.GOARCH+"/tally", "serve")
	must(err)
	arm := nodes[0]
	arm.Command = append([]string{"qemu-aarch64", emulated}, arm.Command[1:]...)
	var urls []string
	for _, n := range nodes {
		n.Command = append(n.Command, "--storage-timeout", "5m")
		must(n.Start())
		t.Cleanup(func() { _ = n.Kill() })
		urls = append(urls, n.URL())
	}
	calls, err := client.New(urls, client.WithTimeout(time.Minute))
	must(err)
	defer func() { must(calls.Close()) }()
	await.True(t, "the emulated node to lead", func() bool {
		cluster, err := calls.TransferLeadership(ctx, arm.ID)
		return err == nil && cluster.Leader != nil && cluster.Leader.ID == arm.ID
	})
	for range 20 {
		_, err := calls.Increase(ctx, "room", map[string]int64{"likes": 1 << 40})
		must(err)
	}

	must(arm.Kill())
	must(arm.Start())
	must(arm.AwaitReady(ctx))
	output, err := exec.CommandContext(ctx, "qemu-aarch64", emulated, "-e", arm.HTTPAddr, "--timeout", "1m", "get", "room", "likes").CombinedOutput()
	if got := strings.TrimSpace(string(output)); err != nil || got != "21990232555520" {
		t.Errorf("the emulated program reads %q: %v", got, err)
	}
	await.True(t, "the state hashes of all nodes", func() bool {
		cluster, err := calls.Cluster(ctx)
		must(err)
		var hashes []counter.StateHash
		for _, m := range cluster.Members {
			if m.StateHash != nil && m.StateHash.Index > 20 {
				hashes = append(hashes, *m.StateHash)
			}
		}
		if len(hashes) == len(nodes) && (hashes[0] != hashes[1] || hashes[0] != hashes[2]) {
			t.Fatalf("the states differ: %v", hashes)
		}
		return len(hashes) == len(nodes)
	})
}
