package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// rolloutTime is how long nodes may differ in a setting after one of them has started or has changed it. It
// covers the step from one node to the next in a rolling restart.
const rolloutTime = 15 * time.Minute

const settingsChanging = "settings_changing"

// sharedSettings are the settings that all nodes must share.
var sharedSettings = []struct{ flag, what, effect, apply string }{
	{"user-rules-file", "rules", "what a user may do depends on the node", "reload"},
	{"revoked-tokens-file", "revoked tokens", "a revoked token may still work", "reload"},
	{"prefix-bytes-max", "memory quotas", "the quotas change with the leader", "reload or restart"},
	{"ban-prefix", "ban prefixes", "a banned user may still write", "restart"},
}

// settings compares the nodes that report their settings.
func (j *judge) settings() {
	for _, setting := range sharedSettings {
		sides, isRecent := j.sidesOf(setting.flag)
		if len(sides) < 2 {
			continue
		}
		text := fmt.Sprintf("the nodes have different %s (%s), so %s", setting.what, strings.Join(sides, " versus "), setting.effect)
		next := fmt.Sprintf("give all nodes the same --%s, and %s them", setting.flag, setting.apply)
		if isRecent {
			j.notice(settingsChanging, text, "if you are changing this setting, continue with the other nodes; otherwise "+next)
		} else {
			j.warning("settings_differ", text, next)
		}
	}
}

// sidesOf returns the IDs of the nodes for each value of a setting, and whether a node's value is so recent
// that a rolling change may be under way.
func (j *judge) sidesOf(flag string) (sides []string, isRecent bool) {
	var digests []string
	for id, report := range j.reports {
		setting, isReported := report.Settings[flag]
		if !isReported {
			continue
		}
		isRecent = isRecent || setting.AgeSeconds < rolloutTime.Seconds()
		if i := slices.Index(digests, setting.Digest); i >= 0 {
			sides[i] += ", " + id
		} else {
			digests, sides = append(digests, setting.Digest), append(sides, id)
		}
	}
	return sides, isRecent
}
