package main

import (
	"context"
	"errors"
	"regexp"
	"slices"

	"tally/client"
	"tally/counter"
)

// generatedID matches the ID of a node that runs with --peers: its name and a random suffix.
var generatedID = regexp.MustCompile(`^(.+)-[0-9a-f]{8}$`)

// memberNamed returns the member whose ID is name, or else the only member whose ID was generated
// from name.
func memberNamed(members []counter.Member, name string) (_ counter.Member, found bool) {
	if i := slices.IndexFunc(members, func(m counter.Member) bool { return m.ID == name }); i >= 0 {
		return members[i], true
	}
	var named []counter.Member
	for _, m := range members {
		if parts := generatedID.FindStringSubmatch(m.ID); parts != nil && parts[1] == name {
			named = append(named, m)
		}
	}
	if len(named) != 1 {
		return counter.Member{}, false
	}
	return named[0], true
}

// transferTo transfers leadership to the voter with this ID or name. It looks up the name only after
// the cluster has refused it as an ID, so a transfer is never attempted twice.
func transferTo(ctx context.Context, calls *client.Client, name string) (counter.Cluster, error) {
	cluster, refusal := calls.TransferLeadership(ctx, name)
	if !errors.Is(refusal, counter.InvalidRequest) {
		return cluster, refusal
	}
	current, err := calls.Cluster(ctx)
	if err != nil {
		return cluster, refusal
	}
	member, found := memberNamed(current.Members, name)
	if !found || member.ID == name {
		return cluster, refusal
	}
	return calls.TransferLeadership(ctx, member.ID)
}
