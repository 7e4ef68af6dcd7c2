package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"tally/client"
	"tally/counter"
	"tally/internal/health"
)

// examine returns the cluster and its findings, for "tally status" and "tally check".
func (p *program) examine(ctx context.Context, limits health.Limits) (counter.Cluster, []counter.Finding, error) {
	best := p.askBestEndpoint(ctx)
	if best.err != nil {
		return counter.Cluster{}, nil, best.err
	}
	facts := health.Facts{Cluster: best.cluster}
	var viewsErr, reportsErr error
	var asked sync.WaitGroup
	calls, err := p.clientOf([]string{best.endpoint}, client.WithoutDiscovery())
	if err != nil {
		return counter.Cluster{}, nil, err
	}
	asked.Go(func() {
		var overview counter.Overview
		overview, reportsErr = calls.Overview(ctx)
		facts.Reports = overview.Nodes
	})
	facts.Views, viewsErr = p.askViews(ctx)
	asked.Wait()
	if err := errors.Join(viewsErr, calls.Close()); err != nil {
		return counter.Cluster{}, nil, err
	}
	if reportsErr != nil && !errors.Is(reportsErr, counter.RouteNotFound) { // older nodes have no overview
		facts.ReportsError, _, _ = strings.Cut(explain(reportsErr, false).text, "\n")
	}
	return best.cluster, health.Judge(facts, limits), nil
}

// describeFindings returns two lines for each finding: the problem, and the next step.
func describeFindings(findings []counter.Finding) string {
	var text strings.Builder
	for _, f := range findings {
		fmt.Fprintf(&text, "%s: %s\n  next: %s\n", strings.ToUpper(string(f.Severity)), f.Text, f.Next)
	}
	return text.String()
}
