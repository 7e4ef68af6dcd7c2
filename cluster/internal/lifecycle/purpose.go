package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ReplacesMax is the most clusters that one cluster replaces. Their IDs must fit into a hello.
const ReplacesMax = 64

// Short returns the beginning of a cluster ID, which is all that the folders of "tally set-aside" show.
func Short(clusterID string) string { return clusterID[:min(8, len(clusterID))] }

// Purpose is what the operator has said about a restore or a recovery. Exactly one of Replace and Copy
// must be set.
type Purpose struct {
	Replace, Copy bool
	// IDs names the clusters to replace. If it is empty, the data directory must leave no doubt.
	IDs []string
	// NamesOthers means that the node's settings name other nodes.
	NamesOthers bool
}

// IsDeclared reports whether the operator has chosen between a replacement and a copy.
func (p Purpose) IsDeclared() bool { return p.Replace != p.Copy }

// Origin describes the data from which a new cluster is made, and the directory in which that happens.
type Origin struct {
	Source string // the ID of the data's cluster
	IsOwn  bool   // the data is the node's own, and no backup
	// Here has the short ID of each cluster that has data in the directory, with the set that it replaces.
	Here map[string][]string
}

// PurposeError means that the operator must say, or say more exactly, what a new cluster is for.
type PurposeError struct {
	Problem string
	// Choices has the lists of IDs that the operator may have meant to replace.
	Choices [][]string
}

func (e *PurposeError) Error() string { return e.Problem }

// Resolve returns the short IDs of the clusters that the new one replaces, or a *PurposeError.
func (p Purpose) Resolve(o Origin) ([]string, error) {
	related, others := o.classify()
	isPlain := o.IsOwn || len(related) > 0 && len(others) == 0
	refuse := func(problem string) ([]string, error) {
		choices := [][]string{related}
		if len(related) == 0 {
			choices[0] = []string{Short(o.Source)}
		}
		for _, id := range others {
			if !isPlain {
				choices = append(choices, []string{id})
			}
		}
		return nil, &PurposeError{problem + "\n" + o.describe(), choices}
	}
	var named []string
	for _, id := range p.IDs {
		named = append(named, Short(id))
	}
	switch {
	case p.Replace && p.Copy:
		return refuse("give either --replace or --copy, but not both")
	case !p.IsDeclared():
		return refuse("say with either --replace or --copy what the new cluster is for")
	case p.Copy && isPlain && p.NamesOthers:
		return refuse("--copy is refused, because this node has belonged to the cluster that it would copy, and its settings name other nodes; " +
			"for a copy, first remove initial-cluster, join and peers from the settings")
	case p.Copy:
		return nil, nil
	case len(named) == 0 && !isPlain: // a refresh of staging looks like a disaster on a spare machine
		return refuse("--replace needs an ID, because the data directory does not show which cluster is meant")
	case len(named) == 0 || o.IsOwn:
		named = append(named, related...)
	}
	if named = union(named); len(named) > ReplacesMax {
		return nil, fmt.Errorf("the new cluster would replace %d clusters, but the limit is %d; name fewer, or delete folders in old", len(named), ReplacesMax)
	}
	set := slices.Clone(named) // each set has its newest clusters first, so the limit drops the oldest
	for _, id := range named {
		for _, earlier := range o.Here[id] {
			if !slices.Contains(set, earlier) && len(set) < ReplacesMax {
				set = append(set, earlier)
			}
		}
	}
	return set, nil
}

// classify sorts the clusters in the directory. related has the source and its replacements. others has
// the rest, except for the clusters that a related one replaces.
func (o Origin) classify() (related, others []string) {
	source := Short(o.Source)
	var replaced []string
	for _, id := range slices.Sorted(maps.Keys(o.Here)) {
		if id == source || slices.Contains(o.Here[id], source) {
			related, replaced = append(related, id), append(replaced, o.Here[id]...)
		} else {
			others = append(others, id)
		}
	}
	return related, without(others, replaced...)
}

func (o Origin) describe() string {
	if o.IsOwn {
		return fmt.Sprintf("This node belongs to cluster %s.", Short(o.Source))
	}
	if len(o.Here) == 0 {
		return fmt.Sprintf(`The backup comes from cluster %s. Nothing is set aside in the data directory. If the node still has data, first run "tally set-aside".`, Short(o.Source))
	}
	here := strings.Join(slices.Sorted(maps.Keys(o.Here)), " and ")
	return fmt.Sprintf("The backup comes from cluster %s. The data directory has the data of %s set aside.", Short(o.Source), here)
}
