package lifecycle

import (
	"fmt"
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
	// IDs names exactly the clusters to replace. If it is empty, the data directory must leave no doubt.
	IDs []string
	// NamesOthers means that the node's settings name other nodes.
	NamesOthers bool
}

// IsDeclared reports whether the operator has chosen between a replacement and a copy.
func (p Purpose) IsDeclared() bool { return p.Replace != p.Copy }

// Resident is a cluster that has data in a data directory, in use or set aside. Its IDs are short.
type Resident struct {
	ID       string
	Replaces []string
}

// Origin describes the data from which a new cluster is made, and the directory in which that happens.
type Origin struct {
	Source string     // the ID of the data's cluster
	IsOwn  bool       // the data is the node's own, and no backup
	Here   []Resident // the one that has run here last comes first
}

// PurposeError means that the operator must say, or say more exactly, what a new cluster is for.
type PurposeError struct {
	Problem string
	// Choices has the lists of IDs that the operator may have meant to replace. Each would be accepted.
	Choices [][]string
	// MayCopy means that a copy would be accepted.
	MayCopy bool
}

func (e *PurposeError) Error() string { return e.Problem }

// Resolve returns the short IDs of the clusters that the new one replaces, or a *PurposeError. These are
// the IDs that the operator has given. Without any, they are clusters whose data lies in the directory.
// If those have replaced others, the operator must choose: to inherit an ID would spread a mistake, and to drop
// it would let lost nodes serve again.
func (p Purpose) Resolve(o Origin) ([]string, error) {
	source := Short(o.Source)
	related, gone := o.family(source)
	isPlain := o.IsOwn || len(related) > 0 && len(without(o.residents(), related...)) == 0
	mayCopy := !isPlain || !p.NamesOthers
	refuse := func(problem string, choices ...[]string) ([]string, error) {
		problem += "\n" + o.describe()
		if !mayCopy {
			problem += " To make a copy here, first remove initial-cluster, join and peers from the settings."
		}
		return nil, &PurposeError{problem, choices, mayCopy}
	}
	var named []string
	for _, id := range p.IDs {
		named = distinct(named, []string{Short(id)})
	}
	switch {
	case p.Replace && p.Copy:
		return refuse("give either --replace or --copy, but not both", o.choices()...)
	case !p.IsDeclared():
		return refuse("say with either --replace or --copy what the new cluster is for", o.choices()...)
	case p.Copy && !mayCopy:
		return refuse("--copy is refused, because this node has belonged to the cluster that it would copy, and its settings name other nodes", o.choices()...)
	case p.Copy:
		return nil, nil
	case len(named) == 0 && !isPlain: // a refresh of staging looks like a disaster on a spare machine
		return refuse("--replace needs an ID, because the data directory does not show which cluster is meant", o.choices()...)
	case len(named) == 0 && len(gone) > 0: // lost nodes that can return look like production after a mistaken ID
		return refuse(fmt.Sprintf("--replace needs IDs, because an earlier restore or recovery has replaced cluster %s, "+
			"and the data directory does not show whether that must be replaced again", strings.Join(gone, " and ")), o.choices()...)
	case len(named) == 0:
		named = related
	case o.IsOwn && !slices.Contains(named, source): // its other members would keep serving the same clients
		return refuse("--replace must also name the node's own cluster, because a recovery takes its place", offer([]string{source}, named))
	}
	if len(named) > ReplacesMax {
		return nil, fmt.Errorf("the new cluster would replace %d clusters, but the limit is %d; name fewer, or delete folders in old", len(named), ReplacesMax)
	}
	return named, nil
}

// family returns the clusters that a chain of replacements connects with this one, which is included.
// Those in here have data in the directory, and those in gone have none.
func (o Origin) family(id string) (here, gone []string) {
	all := []string{id}
	for i := 0; i < len(all); i++ {
		for _, r := range o.Here {
			if r.ID == all[i] || slices.Contains(r.Replaces, all[i]) {
				all = distinct(all, []string{r.ID}, r.Replaces)
			}
		}
	}
	here = slices.DeleteFunc(o.residents(), func(id string) bool { return !slices.Contains(all, id) })
	return here, without(all, here...)
}

func (o Origin) residents() (ids []string) {
	for _, r := range o.Here {
		ids = distinct(ids, []string{r.ID})
	}
	return ids
}

// choices returns what the operator may want to replace. The cluster that has run here last comes first,
// because the cluster of a backup may be long gone.
func (o Origin) choices() (choices [][]string) {
	ids, offered := distinct(o.residents(), []string{Short(o.Source)}), []string{""} // an old backup has no ID
	if o.IsOwn {
		ids = ids[:1]
	}
	for _, id := range ids {
		if slices.Contains(offered, id) {
			continue
		}
		here, gone := o.family(id)
		if len(here) > 0 {
			choices = append(choices, offer(here))
		}
		if len(gone) > 0 {
			choices = append(choices, offer(here, gone))
		}
		offered = slices.Concat(offered, here, gone)
	}
	return choices
}

// offer joins lists of IDs into one that --replace accepts. If they exceed the limit, it omits the last ones.
func offer(lists ...[]string) []string {
	ids := distinct(lists...)
	return ids[:min(len(ids), ReplacesMax)]
}

// distinct joins lists in their order, and omits repeated IDs.
func distinct(lists ...[]string) (ids []string) {
	for _, id := range slices.Concat(lists...) {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (o Origin) describe() string {
	switch source := Short(o.Source); {
	case o.IsOwn:
		return fmt.Sprintf("This node belongs to cluster %s.", source)
	case len(o.Here) == 0:
		return fmt.Sprintf("The backup comes from cluster %s. Nothing is set aside in the data directory.", source)
	default:
		return fmt.Sprintf("The backup comes from cluster %s. The data directory has the data of %s set aside.", source, strings.Join(o.residents(), " and "))
	}
}
