package demo

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"tally/internal/launch/readyz"
)

const (
	// observeInterval is how often the nodes are asked for their leader.
	observeInterval = 20 * time.Millisecond
	// observeTimeout bounds each request, because a paused node never answers.
	observeTimeout = 200 * time.Millisecond
)

// leaderCheck matches the line of /readyz that names the leader.
var leaderCheck = regexp.MustCompile(`(?m)^\[\+\]leader (\S+)`)

// Leader returns the node that a majority of the nodes regards as the leader, or "".
func (c *Cluster) Leader() string {
	ctx, cancel := context.WithTimeout(context.Background(), observeTimeout)
	defer cancel()
	running := c.running()
	answers := make(chan string, len(running))
	for _, n := range running {
		go func() {
			checks, _ := readyz.Ask(ctx, http.DefaultClient, n.URL(), readyz.Reads) // a node that is not ready may know the leader
			leader := ""
			if found := leaderCheck.FindStringSubmatch(checks); found != nil {
				leader = found[1]
			}
			answers <- leader
		}()
	}
	votes := make(map[string]int)
	for range running {
		leader := <-answers
		if votes[leader]++; leader != "" && votes[leader] > nodesCount/2 {
			return leader
		}
	}
	return ""
}

// observe logs changes of leadership.
func (c *Cluster) observe() {
	before := c.Leader()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(observeInterval):
		}
		leader := c.Leader()
		if leader == before || leader == "" {
			continue
		}
		text := leader + " is the new leader"
		if old, err := c.node(before); err == nil {
			old.mu.Lock()
			if since := time.Since(old.last.at); old.last.what != "" && since < 30*time.Second {
				text += fmt.Sprintf(", %.2f s after %s was %s", since.Seconds(), old.ID, old.last.what)
			}
			old.mu.Unlock()
		}
		c.config.Log(text)
		before = leader
	}
}
