package health

import "fmt"

// quotas judges the leader's memory quotas. A full prefix is only a notice, because the cluster is
// healthy, and a tenant must not be able to fail the operator's checks.
func (j *judge) quotas() {
	s := j.ofLeader().Symptoms
	if s.NearlyFullPrefixes == 0 {
		return
	}
	code, text := "quota_nearly_full", fmt.Sprintf("the prefix %q uses %d%% of its memory quota", s.FullestPrefix, int(100*s.FullestPrefixShare))
	if s.FullestPrefixShare >= 1 {
		code, text = "quota_full", text+", so its new counters are refused"
	}
	if s.NearlyFullPrefixes > 1 {
		text += fmt.Sprintf("; %d prefixes are full or nearly full", s.NearlyFullPrefixes)
	}
	j.notice(code, text, `"tally usage" lists these prefixes; delete counters, or raise prefix-bytes-max in all nodes' configuration files and reload them`)
}
