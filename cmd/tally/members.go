package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/cmd/tally/internal/view"
	"tally/counter"
	"tally/internal/monitoring/health"
)

func (p *program) membersCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "members",
		Short: "List the members of the cluster and their addresses",
		Example: `  tally members
  tally members -o json`,
		Args: arguments(0, 0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.showCluster(c.Context(), membersDocument)
		},
	}
}

func (p *program) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the leader, the state of each member, and what is wrong",
		Long: `Show the leader, how far each member is behind, and the findings: what is wrong, and the next step.
With -o plain, standard output contains only the members, and the findings go to standard error.

If you list all nodes in --endpoints, the command can distinguish a node that is down from a node that is
running but cut off from the others.`,
		Example: `  tally status
  tally status -o yaml`,
		Args: arguments(0, 0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.showStatus(c.Context())
		},
	}
}

func (p *program) showStatus(ctx context.Context) error {
	cluster, findings, err := p.examine(ctx, health.DefaultLimits())
	if err != nil {
		return err
	}
	d := judgedDocument(cluster, findings)
	d.value = struct {
		counter.Cluster
		Findings []counter.Finding `json:"findings"`
	}{cluster, findings}
	if len(findings) > 0 {
		d.note += "\n\n" + strings.TrimSuffix(describeFindings(findings), "\n")
	}
	if err := p.print(d); err != nil {
		return err
	}
	if p.form() == formPlain {
		fmt.Fprint(p.Stderr, describeFindings(findings))
	}
	return nil
}

func (p *program) transferCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer-leader [NODE]",
		Short: "Transfer leadership to another member",
		Long: `Transfer leadership to the given voter, or to the healthiest voter that has caught up. You can
leave out the random suffix that --peers adds to the ID of a node.

The transfer does not last if a healthy voter has a higher --leader-priority, or if the new leader's
disk is much slower than the others.`,
		Example: `  tally transfer-leader
  tally transfer-leader n2`,
		Args:              arguments(0, 1, "[NODE]"),
		ValidArgsFunction: p.completeNodes,
		RunE: func(c *cobra.Command, args []string) error {
			id := ""
			if len(args) == 1 {
				if id = args[0]; id == "" { // perhaps an unset shell variable
					return usagef("NODE is empty; name a voter, or leave it out to let the cluster choose the new leader")
				}
			}
			return p.changeCluster(statusDocument, func(calls *client.Client) (counter.Cluster, error) {
				cluster, err := transferTo(c.Context(), calls, id)
				fmt.Fprint(p.Stderr, describeHandover(cluster))
				return cluster, err
			})
		},
	}
}

func (p *program) joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join NODE PEER-ADDRESS",
		Short: "Add a running node to the cluster",
		Long: `Add a running node to the cluster. It becomes a voter when it has caught up. Repeating the command is safe.

Nodes that were started with "tally serve --join" do not need this, except to make a non-voter a voter.`,
		Example: `  tally join n4 10.0.0.4:9101
  tally join n5 10.0.0.5:9101 --non-voter`,
		Args: arguments(2, 2, "NODE PEER-ADDRESS"),
	}
	nonVoter := c.Flags().Bool("non-voter", false, "add the node as a non-voter")
	c.RunE = func(c *cobra.Command, args []string) error {
		member := counter.NewMember{ID: args[0], PeerAddr: args[1], Voter: !*nonVoter}
		return p.changeCluster(membersDocument, func(calls *client.Client) (counter.Cluster, error) { return calls.AddMember(c.Context(), member) })
	}
	return c
}

func (p *program) removeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "remove NODE",
		Short: "Permanently remove a member from the cluster",
		Long: `Permanently remove a member from the cluster. Its data and its ID cannot be used again, so a replacement
needs another ID. Repeating the command is safe.`,
		Example:           `  tally remove n3`,
		Args:              arguments(1, 1, "NODE"),
		ValidArgsFunction: p.completeNodes,
		RunE: func(c *cobra.Command, args []string) error {
			return p.changeCluster(membersDocument, func(calls *client.Client) (counter.Cluster, error) { return calls.RemoveMember(c.Context(), args[0]) })
		},
	}
}

func (p *program) showCluster(ctx context.Context, show func(counter.Cluster) document) error {
	cluster, err := p.askCluster(ctx)
	if err != nil {
		return err
	}
	return p.print(show(cluster))
}

// changeCluster changes the cluster and prints the result.
func (p *program) changeCluster(show func(counter.Cluster) document, change func(*client.Client) (counter.Cluster, error)) error {
	return p.with(func(calls *client.Client) error {
		cluster, err := change(calls)
		if err != nil {
			return clusterError{err}
		}
		return p.print(show(cluster))
	})
}

// clusterError wraps an error from a cluster change, such as adding a member. These changes have no
// idempotency key, so explain gives different advice.
type clusterError struct{ error }

func (e clusterError) Unwrap() error { return e.error }

func membersDocument(cluster counter.Cluster) document {
	yesNo := map[bool]string{true: "yes", false: "no"}
	d := document{value: cluster, header: []string{"NODE", "ROLE", "VOTER", "REACHABLE", "CLIENTS", "PEERS"}}
	for _, m := range cluster.Members {
		d.rows = append(d.rows, []string{m.ID, view.Role(m), yesNo[m.Voter], yesNo[m.Reachable], cmp.Or(m.URL, "-"), m.PeerAddr})
	}
	return d
}

func statusDocument(cluster counter.Cluster) document { return judgedDocument(cluster, nil) }

func judgedDocument(cluster counter.Cluster, findings []counter.Finding) document {
	summary := health.Summary(cluster, findings)
	if cluster.NotReady != "" {
		summary += "\n" + cluster.Node + " is not ready: " + cluster.NotReady
	}
	summary += describeArchive(cluster.Archive)
	return document{value: cluster, header: view.MembersHeader(), rows: view.MemberRows(cluster), note: "\n" + summary}
}

// askCluster returns the cluster as the best endpoint sees it.
func (p *program) askCluster(ctx context.Context) (counter.Cluster, error) {
	best := p.askBestEndpoint(ctx)
	return best.cluster, best.err
}

// askBestEndpoint asks all endpoints at once, so that a node that hangs delays nothing.
// It returns the first answer with a leader that serves: a node without one may be partitioned. If there is no
// such leader, it returns the answer of the node that reaches the most voters.
func (p *program) askBestEndpoint(ctx context.Context) endpointAnswer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, err := p.askEndpoints(ctx)
	if err != nil {
		return endpointAnswer{err: err}
	}
	serves := func(a endpointAnswer) bool { return a.cluster.Leader != nil && !health.IsStopped(a.cluster) }
	best := <-answers
	for range len(p.settings.Endpoints) - 1 {
		if best.err == nil && serves(best) {
			break
		}
		next := <-answers
		better := serves(next) || health.Count(next.cluster).Answering >= health.Count(best.cluster).Answering
		// A node that waits for its cluster says more than one that is not running.
		silent := errors.Is(best.err, client.ErrUnreachable) && !errors.Is(best.err, counter.NoLeader)
		if next.err == nil && better || silent {
			best = next
		}
	}
	return best
}

// compareTimeout is how long askViews waits for an endpoint. Nodes answer within half a
// second, even if other members do not.
const compareTimeout = 2 * time.Second

// checkOneCluster returns an error if the endpoints that answer belong to different clusters.
func (p *program) checkOneCluster(ctx context.Context) error {
	views, _, err := p.askViews(ctx)
	if text := health.DifferentClusters(views); text != "" {
		return fmt.Errorf("%s; %s", text, health.CompareClusters)
	}
	return err
}

// askViews returns the views of the endpoints that answer, if there are several to compare. It
// also returns the refusals of credentials. Other failures may only mean that the list is outdated.
func (p *program) askViews(ctx context.Context) (views []health.View, refusals []health.Refusal, _ error) {
	endpoints := p.settings.Endpoints
	if len(endpoints) == 1 {
		return nil, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(compareTimeout, p.settings.Timeout))
	defer cancel()
	answers, err := p.askEndpoints(ctx)
	if err != nil {
		return nil, nil, err
	}
	for range endpoints {
		next := <-answers
		if next.err == nil {
			views = append(views, health.View{Endpoint: next.endpoint, Cluster: next.cluster})
		} else if reason := credentialsProblem(next.err); reason != "" {
			refusals = append(refusals, health.Refusal{Endpoint: next.endpoint, Reason: reason})
		}
	}
	slices.SortFunc(refusals, func(a, b health.Refusal) int { return cmp.Compare(a.Endpoint, b.Endpoint) })
	return views, refusals, nil
}

// credentialsProblem says why a token or a certificate was refused, or returns "".
func credentialsProblem(err error) string {
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.Unauthenticated {
		problem, _, _ := strings.Cut(refusal.Detail, "; ") // its advice does not fit a token that other nodes accept
		return problem
	}
	if refusal, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return refusal.Err.Error()
	}
	return ""
}

// endpointAnswer is the cluster as one endpoint sees it.
type endpointAnswer struct {
	endpoint string
	cluster  counter.Cluster
	err      error
}

// askEndpoints asks all endpoints at once. The channel receives one answer for each of them.
func (p *program) askEndpoints(ctx context.Context) (<-chan endpointAnswer, error) {
	answers := make(chan endpointAnswer, len(p.settings.Endpoints))
	for _, endpoint := range p.settings.Endpoints {
		calls, err := p.clientOf([]string{endpoint}, client.WithoutDiscovery())
		if err != nil {
			return nil, err
		}
		go func() {
			cluster, err := calls.Cluster(ctx)
			answers <- endpointAnswer{endpoint, cluster, errors.Join(err, calls.Close())}
		}()
	}
	return answers, nil
}
