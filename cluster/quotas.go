package cluster

import (
	"fmt"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/monitoring/inspect"
	"tally/internal/state/quota"
)

// loggedQuotasMax is how many quotas a log line lists. Log collectors cut very long lines.
const loggedQuotasMax = 100

// setQuotas puts rules in force, and tells the operator what they are.
func (n *Node) setQuotas(rules *quota.Rules) {
	n.machine.SetQuotas(rules)
	entries := rules.Entries()
	if len(entries) == 0 {
		return
	}
	var listed []string
	for _, entry := range entries[:min(len(entries), loggedQuotasMax)] {
		listed = append(listed, fmt.Sprintf("%s=%d", entry, rules.Size(entry)))
	}
	n.logger.Info("memory quotas are in force", "count", len(entries), "quotas", strings.Join(listed, ","))
}

func (n *Node) warnOfSlips(rules *quota.Rules) {
	for _, slip := range rules.Slips() {
		n.logger.Warn("a memory quota in prefix-bytes-max looks mistyped, so it may not limit what you intended; check that entry", "problem", slip)
	}
}

// startQuotas must be called before the machine loads a snapshot.
func (n *Node) startQuotas() {
	rules := quota.NewRules(n.config.PrefixBytesMax)
	n.setQuotas(rules)
	n.warnOfSlips(rules)
}

// ReloadQuotas applies a new value of Config.PrefixBytesMax, as server.Node.ReloadQuotas describes.
func (n *Node) ReloadQuotas(setting map[string]uint64) (needRestart []string) {
	var current *quota.Rules
	n.machine.ReadQuotas(func(s quota.State) { current = s.Totals().Rules() })
	next, needRestart := current.Reload(setting)
	if !next.Equal(current) {
		n.setQuotas(next)
	}
	n.warnOfSlips(quota.NewRules(setting))
	return needRestart
}

// nearlyFull returns the prefixes that use at least 80% of their quota, the fullest first.
func (n *Node) nearlyFull() (quotas []inspect.Quota) {
	n.machine.ReadQuotas(func(s quota.State) { quotas = s.Totals().NearlyFull() })
	slices.SortFunc(quotas, quota.FullestFirst)
	return quotas
}

// quotasOf returns the quotas that apply to every group whose ID begins with a text.
func (n *Node) quotasOf(text string) (quotas []inspect.Quota) {
	n.machine.ReadQuotas(func(s quota.State) { quotas = s.Totals().Of(text) })
	return quotas
}

func (n *Node) fullestQuota() (share float64) {
	n.machine.ReadQuotas(func(s quota.State) { share = s.Totals().Fullest() })
	return share
}

// addQuotas reports the prefixes that are nearly full.
func (n *Node) addQuotas(symptoms *counter.Symptoms) {
	if quotas := n.nearlyFull(); len(quotas) > 0 {
		symptoms.NearlyFullPrefixes, symptoms.FullestPrefix, symptoms.FullestPrefixShare = len(quotas), quotas[0].Prefix, quotas[0].Share()
	}
}
