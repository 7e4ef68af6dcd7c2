package lifecycle_test

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"tally/cluster/internal/lifecycle"
	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/clustertest/scenario"
	"tally/server"
)

// This file says what the nodes of a rack do, in words that are the same in every run.

// quietFor is how long nothing must change until a rack has settled. It exceeds every pause in a node's life.
const quietFor = 6 * time.Second

// pass lets virtual time pass.
func (r *rack) pass(d time.Duration) {
	began := time.Now()
	r.WaitFor("time to pass", func() bool { return time.Since(began) >= d })
}

// settle waits until no node changes any more. It fails if a node serves, refuses clients, and serves again.
func (r *rack) settle() {
	var last string
	changed, histories := time.Now(), map[*server.Node]string{}
	r.WaitFor("the nodes to settle", func() bool {
		r.pass(50 * time.Millisecond)
		var now []byte
		for _, n := range r.machines {
			if p := n.Process(); p != nil {
				isReady, _ := n.Ready("member")
				now = fmt.Append(now, n.ID, isReady, n.LeaderID() != "", len(p.Cluster().Addresses().Members))
				if mark := map[bool]string{true: "+", false: "-"}[p.Cluster().Refuse() == nil]; !strings.HasSuffix(histories[p], mark) {
					histories[p] += mark
				}
				if strings.Contains(histories[p], "+-+") {
					r.t.Fatalf("%s has refused clients for a while", n.ID)
				}
			}
		}
		if string(now) != last {
			last, changed = string(now), time.Now()
		}
		return time.Since(changed) >= quietFor
	})
}

// letter returns the name of a cluster.
func (r *rack) letter(id string) string {
	if !slices.Contains(r.clusters, lifecycle.Short(id)) {
		r.clusters = append(r.clusters, lifecycle.Short(id))
	}
	return letterOf(1 + slices.Index(r.clusters, lifecycle.Short(id)))
}

func letterOf(cluster int) string { return string(rune('A' + cluster - production)) }

// state returns what a machine does, in the words of the model, and what the model does not know.
func (r *rack) state(n *node) (state, detail string) {
	if !n.Running() {
		return "off", map[bool]string{true: " (exited)"}[r.on[n]]
	}
	status := n.Status()
	if code := map[counter.Reason]string{counter.ReasonReplaced: "cluster_replaced", counter.ReasonOldCluster: "restore_refused"}[status.Reason]; code != "" {
		r.checkStopped(n, code)
		return r.letter(status.ClusterID) + " stopped", " (" + code + ")"
	}
	if n.LeaderID() == "" || !n.Increase("other", scenario.Key, 1).OK() {
		return "waits", map[bool]string{true: " for a place", false: " for a leader"}[status.Reason == counter.ReasonNoPlace]
	}
	voters := slices.DeleteFunc(slices.Clone(status.Members), func(m counter.Member) bool { return !m.Voter })
	detail = fmt.Sprintf(" %d, voters %d", n.Read(scenario.Group).Counters[scenario.Key], len(voters))
	if !n.Do(http.MethodGet, "/readyz", "").OK() {
		detail += ", not ready"
	}
	return r.letter(status.ClusterID) + " serves", detail
}

// checkStopped checks that a stopped node refuses every kind of request, and draws no client to itself.
func (r *rack) checkStopped(n *node, code string) {
	why, _, _ := strings.Cut(n.Status().NotReady, ";")
	const group = "/v1/groups/" + scenario.Group
	for _, request := range []string{
		"POST " + group + "/counters/k/increase", "GET " + group + "/counters", "GET " + group + "/counters?consistency=stale",
		"GET " + group + "/watch?wait=0s", "GET /v1/watch?prefix=&wait=0s", "GET /v1/groups",
	} {
		method, path, _ := strings.Cut(request, " ")
		for _, home := range []string{"", n.Status().ClusterID, strings.Repeat("0", 32)} {
			reply := n.DoWith(map[string]string{"X-Tally-Cluster": home}, method, path, "")
			if reply.Code != counter.NoLeader || !reply.Definite || !strings.Contains(path, "watch") && !strings.Contains(reply.Detail, why) ||
				reply.Header.Get("X-Tally-Cluster") != "" || strings.Contains(string(reply.Body), "http://") || strings.Contains(reply.Detail, "/data/") {
				r.t.Errorf("%s answers %s for cluster %q with %v %s", n.ID, request, home, reply.Header, reply.Body)
			}
		}
	}
	if reply := n.Do(http.MethodGet, "/readyz?verbose", ""); strings.Contains(string(reply.Body), "/data/") {
		r.t.Errorf("%s shows its data directory to a probe: %s", n.ID, reply.Body)
	}
	// A new client stays with the first cluster that a response names, unless its status is 500 or more.
	for _, path := range []string{"/v1/nodes", "/v1/groups?limit=invalid"} {
		if reply := n.Do(http.MethodGet, path, ""); reply.Header.Get("X-Tally-Cluster") != "" || strings.Contains(string(reply.Body), "http://") {
			r.t.Errorf("%s answers %s with %v %s", n.ID, path, reply.Header, reply.Body)
		}
	}
	if _, last, _ := n.Disk().Extent(); r.letter(n.Status().ClusterID) == "A" && last >= fsm.LogStartInterval {
		r.t.Errorf("%s has received entry %d of another cluster", n.ID, last)
	}
	cluster := n.Process().Cluster()
	_, master, _ := cluster.RedisAddrs()
	removal, declaration := n.RemoveMember("n1"), cluster.DeclareRanking(r.t.Context(), counter.Ranking{Name: "top", Key: scenario.Key})
	if master != "" || removal.Code != counter.NoLeader || !removal.Definite || !errors.Is(declaration, counter.NoLeader) {
		r.t.Errorf("%s names the Redis master %q, and answers a removal with %v, and a ranking with %v", n.ID, master, removal, declaration)
	}
	if findings := n.Process().Overview(r.t.Context()).Findings; len(findings) == 0 || findings[0].Code != code || n.Do(http.MethodGet, "/readyz", "").OK() {
		r.t.Errorf("%s is ready, or does not report %s: %+v", n.ID, code, findings)
	}
}

// observe prints the states of the machines that are on.
func (r *rack) observe() {
	var states []string
	names := map[string]string{}
	for _, n := range r.machines {
		if state, detail := r.state(n); r.on[n] {
			if names[state+detail] == "" {
				states = append(states, state+detail)
			}
			names[state+detail] += " " + n.ID
		}
	}
	for i, state := range states {
		states[i] = names[state][1:] + ": " + state
	}
	r.print("%s", cmp.Or(strings.Join(states, " | "), "all are off"))
}

func (r *rack) write(n *node) {
	switch reply := n.Increase(scenario.Group, scenario.Key, 1); {
	case reply.OK():
		r.print("%s acknowledges", n.ID)
	case reply.Definite:
		r.print("%s refuses", n.ID)
	default:
		r.print("%s answers %v", n.ID, reply)
	}
}

// why prints the reason for which a node is not ready, or has exited.
func (r *rack) why(n *node) {
	_, detail := n.Ready("member")
	if strings.Contains(detail, "/data/") {
		r.t.Errorf("%s shows its data directory to a probe: %s", n.ID, detail)
	}
	if err := n.Failure(); err != nil {
		detail = err.Error()
	} else if forAdmins := n.Status().NotReady; strings.Contains(forAdmins, "/data/") {
		detail = forAdmins
	}
	for part := range strings.SplitSeq(detail, "; ") {
		r.print("%s", part)
	}
}

// logs prints whether a node has logged a text since the rack was ready.
func (c call) logs() {
	log := c.Log()
	c.print("%t", strings.Contains(log[max(0, strings.LastIndex(log, c.firstLog)):], strings.Trim(c.text, `"`)))
}

// check prints the findings of "tally check" about other clusters and addresses.
func (r *rack) check(n *node) {
	codes := []string{}
	for _, f := range n.Process().Overview(r.t.Context()).Findings {
		if f.Code == "different_clusters" || f.Code == "unknown_address" {
			codes = append(codes, f.Code)
		}
	}
	r.print("%s reports %v", n.ID, codes)
}

// What differs between runs: the node of another cluster that has answered first, and random IDs.
var (
	otherNode = regexp.MustCompile(`\S+ at n\d:9101`)
	randomID  = regexp.MustCompile(`\b[0-9a-f]{8}\b`)
)

// print adds a line to the output, with the names that the events use for clusters and machines.
func (r *rack) print(format string, arguments ...any) {
	var pairs []string
	for i, n := range r.machines {
		pairs = append(pairs, n.ID, fmt.Sprint("n", i+1))
	}
	for _, id := range r.clusters {
		pairs = append(pairs, id, r.letter(id))
	}
	line := otherNode.ReplaceAllString(fmt.Sprintf(format, arguments...), "NODE")
	r.output = append(r.output, randomID.ReplaceAllString(strings.NewReplacer(pairs...).Replace(line), "ID"))
}
