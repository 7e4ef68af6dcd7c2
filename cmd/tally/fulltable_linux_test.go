//go:build fulltable

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/fsm"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// numberIn returns the number that the first group of pattern matches in text.
func numberIn(t *testing.T, pattern string, text []byte, err error) int {
	t.Helper()
	found := regexp.MustCompile(pattern).FindSubmatch(text)
	if err != nil || found == nil {
		t.Fatalf("found no %s: %v", pattern, err)
	}
	number, err := strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return int(number)
}

// fullNode is a node whose state and idempotency table a test fills.
type fullNode struct {
	*launch.Node
	t *testing.T
}

func (n fullNode) send(method, path, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(n.t.Context(), method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}

// post sends a list of 1,000 items, and repeats it while the node is too busy. It returns the response.
func (n fullNode) post(path, field string, item func(i int) string) (response string) {
	n.t.Helper()
	items := make([]string, 1000)
	for i := range items {
		items[i] = item(i)
	}
	await.True(n.t, "the node to accept "+path, func() bool {
		body, err := n.send(http.MethodPost, path, `{"`+field+`":[`+strings.Join(items, ",")+`]}`)
		response = string(body)
		return err == nil && !strings.Contains(response, `"status":50`)
	})
	return response
}

func (n fullNode) metric(name string) int {
	n.t.Helper()
	text, err := n.send(http.MethodGet, "/metrics", "")
	return numberIn(n.t, `(?m)^`+name+` (.*)`, text, err)
}

// wantPeakBelow checks the largest resident memory of the process, at which a container would be killed.
func (n fullNode) wantPeakBelow(limitMiB int, when string) {
	n.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process.PID))
	peakMiB := numberIn(n.t, `VmHWM:\s*(\d+) kB`, status, err) >> 10
	n.t.Logf("%s: %d MiB at most", when, peakMiB)
	if peakMiB >= limitMiB {
		n.t.Errorf("%s, the node has used %d MiB, and its limit is %d MiB", when, peakMiB, limitMiB)
	}
}

// TestFullIdempotencyTableFitsTheChart: keys without a timestamp last a day, so even a quiet cluster
// fills its table. The node also has a full state, results that reach the table's limit of bytes, and
// the most spent keys.
func TestFullIdempotencyTableFitsTheChart(t *testing.T) {
	values, err := os.ReadFile("../../deploy/helm/tally/values.yaml")
	limitMiB := numberIn(t, `limits: \{ memory: (\d+)Gi \}`, values, err) << 10
	t.Setenv("GOGC", "")
	nodes, err := launch.Nodes(t.TempDir(), 1, 0, need.Tally(t), "serve", "--memory-bytes-max", strconv.Itoa(limitMiB<<20))
	if err != nil {
		t.Fatal(err)
	}
	n := fullNode{nodes[0], t}
	t.Cleanup(func() { _ = n.Kill() })
	start := func() {
		t.Helper()
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.AwaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	start()

	amounts := map[string]int64{}
	for i := range 16 {
		amounts[string(rune('a'+i))] = 1 << 29 // soon, each value takes 8 bytes of a result
	}
	counters, _ := json.Marshal(amounts)
	sendKeys := func(round int) string {
		return n.post("/v1/bulk", "changes", func(i int) string {
			return fmt.Sprintf(`{"idempotencyKey":"order-%d-%d","operations":[{"op":"increase","group":"g","counters":%s}]}`, round, i, counters)
		})
	}
	sendKeys(0)
	for round, response := 0, ""; !strings.Contains(response, `"state_full"`); round++ {
		response = n.post("/v1/batch", "operations", func(i int) string {
			return fmt.Sprintf(`{"op":"increase","group":"%0128d","counters":{"n":1}}`, round*1000+i)
		})
	}
	n.wantPeakBelow(limitMiB, "with a full state")

	// Small writes are faster, so they use most of the room for spent keys.
	const rounds = fsm.IdempotencyEntriesMax * 5 / 4 / 1000
	for round := range fsm.IdempotencySpentMax/1000 - rounds - 2 {
		n.post("/v1/bulk", "changes", func(i int) string {
			return fmt.Sprintf(`{"idempotencyKey":"%d-%d","operations":[{"op":"increase","group":"g","counters":{"a":1}}]}`, round, i)
		})
	}
	for round := range rounds {
		if response := sendKeys(1 + round); strings.Contains(response, `"error"`) {
			t.Fatalf("round %d: %.500s", round, response)
		}
	}
	keys, spent := n.metric("tally_fsm_idempotency_keys"), n.metric("tally_fsm_idempotency_spent_keys")
	n.wantPeakBelow(limitMiB, fmt.Sprintf("with %d keys and %d spent keys", keys, spent))
	if keys < fsm.IdempotencyEntriesMax*99/100 || keys+spent < fsm.IdempotencySpentMax*99/100 {
		t.Error("the table is not full; spent keys expire too soon unless the node applies 14,000 writes per second")
	}

	if _, err := n.Process.End(syscall.SIGTERM, time.Minute); err != nil {
		t.Fatal(err)
	}
	start()
	if response := sendKeys(rounds); strings.Count(response, `"replayed":true`) != 1000 {
		t.Errorf("after a restart, the retries get %.500s", response)
	}
	n.wantPeakBelow(limitMiB, "after a restart")
}
