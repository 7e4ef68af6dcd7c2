package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
	"tally/internal/launch/readyz"
	"tally/internal/system/tlsfiles"
)

func (p *program) waitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait",
		Short: "Wait until nodes are ready for clients",
		Long: `Wait until the members named by --node, or else all of --endpoints, are ready for clients.
If a node is not ready in time, print the reason and exit with 1. A follower that fails /readyz only
because its disk is slow counts as ready, because it serves all requests.

Without --endpoints and TALLY_ENDPOINTS, TALLY_WAIT_ENDPOINTS replaces the default endpoints. Tally's
container image sets it to the container's own node.`,
		Example: `  tally wait --node n2 --ready
  tally wait --writable --timeout 10s

  # Ask one node, without waiting
  tally wait --endpoints 10.0.0.1:8101 --timeout 0`,
		Args: arguments(0, 0, "[--node ID] [--ready | --writable]"),
	}
	nodes := c.Flags().StringSlice("node", nil, "`ID` of a member, with or without the suffix that --peers adds; repeatable")
	ready := c.Flags().Bool("ready", true, "wait until the nodes know a leader and have caught up")
	writable := c.Flags().Bool("writable", false, "also wait until changes are accepted; they are refused while disks are nearly full")
	// This flag replaces the global one of the same name.
	timeout := c.Flags().Duration("timeout", 2*time.Minute, "maximum time to wait; 0 asks once")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if !*ready {
			return usagef("--ready cannot be turned off, because the command always waits until the nodes are ready; leave the flag out")
		}
		if c.Flags().Changed("node") && len(*nodes) == 0 { // perhaps an unset shell variable
			return usagef("--node is empty; name a member, or leave the flag out")
		}
		if only := p.getenv("TALLY_WAIT_ENDPOINTS"); only != "" && p.settings.hasDefaultEndpoints && len(*nodes) == 0 {
			p.settings.Endpoints = p.settings.withSchemes(strings.Split(only, ","))
		}
		checked, err := client.New(p.settings.Endpoints) // only checks the endpoints
		if err != nil {
			return usageError{err}
		}
		_ = checked.Close()
		transport := new(http.Transport) // without the proxy of the environment, as in package client
		if p.settings.CAFile != "" {
			authorities, err := tlsfiles.ReadAuthorities(p.settings.CAFile)
			if err != nil {
				return usagef("--ca-file: %w", err)
			}
			transport.TLSClientConfig = &tls.Config{RootCAs: authorities}
		}
		asking := &http.Client{Transport: transport}
		path := readyz.Reads
		if *writable {
			path = readyz.Writes
		}
		deadline := time.Now().Add(*timeout)
		targets, wait := p.settings.Endpoints, readyz.Wait
		if len(*nodes) > 0 {
			targets, wait = *nodes, p.waitForMember
		}
		for _, target := range targets {
			if err := wait(c.Context(), asking, target, path, time.Until(deadline)); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}

// memberInterval is the time between two probes of a member.
const memberInterval = 200 * time.Millisecond

// errUnknownMember means that the cluster does not know the address of a node. It may be joining.
var errUnknownMember = errors.New("is not a member of the cluster, or its address is not known yet; list the members with: tally members")

// waitForMember is like readyz.Wait for the member with this ID or name. It looks up the URL
// before each probe, because the member may still be starting, or may restart with another URL.
func (p *program) waitForMember(ctx context.Context, asking *http.Client, name, path string, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for {
		member, err := p.lookUp(ctx, name)
		if err == nil {
			err = readyz.WaitForMember(ctx, asking, member.URL, path, member.ID, 0) // asks once
		} else if !errors.Is(err, errUnknownMember) && !errors.Is(err, client.ErrUnreachable) {
			return err
		}
		if err == nil || time.Now().Add(memberInterval).After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(memberInterval):
		}
	}
}

// lookUp asks the cluster once for a member that has a URL.
func (p *program) lookUp(ctx context.Context, name string) (counter.Member, error) {
	cluster, err := p.askCluster(ctx)
	if err != nil {
		return counter.Member{}, err
	}
	member, found := memberNamed(cluster.Members, name)
	if !found || member.URL == "" {
		return counter.Member{}, fmt.Errorf("%s %w", name, errUnknownMember)
	}
	return member, nil
}
