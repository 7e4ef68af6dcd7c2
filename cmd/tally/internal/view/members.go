package view

import (
	"cmp"
	"fmt"
	"strconv"

	"tally/counter"
	"tally/internal/monitoring/health"
)

// MembersHeader returns the headings of MemberRows.
func MembersHeader() []string {
	return []string{"NODE", "ROLE", "TERM", "APPLIED", "BEHIND", "STATE HASH", "CLIENTS"}
}

// MemberRows returns a row for each member of the cluster.
func MemberRows(cluster counter.Cluster) [][]string {
	figures := health.Count(cluster)
	rows := make([][]string, len(cluster.Members))
	for i, m := range cluster.Members {
		applied, behind, hash := "-", "-", "-"
		if m.Reachable {
			applied, behind = strconv.FormatUint(m.AppliedIndex, 10), strconv.FormatUint(figures.Behind(m), 10)
		}
		if m.StateHash != nil {
			hash = fmt.Sprintf("%s @ %d", m.StateHash.Hash, m.StateHash.Index)
		}
		rows[i] = []string{m.ID, Role(m), strconv.FormatUint(cluster.Term, 10), applied, behind, hash, cmp.Or(m.URL, "-")}
	}
	return rows
}

// Role returns the role of a member, or "unreachable".
func Role(m counter.Member) string {
	if !m.Reachable {
		return "unreachable"
	}
	return cmp.Or(string(m.Role), "-")
}
