package serve

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"tally/server"
)

// quotaList is the flag value of --prefix-bytes-max. A repeated flag adds quotas.
type quotaList map[string]uint64

func (l *quotaList) Set(text string) error {
	if text == "" {
		*l = nil
		return nil
	}
	return l.add(strings.Split(text, ","))
}

// add parses entries of the form PREFIX=SIZE. A prefix may itself contain "=".
func (l *quotaList) add(entries []string) error {
	if *l == nil {
		*l = quotaList{}
	}
	size := pflag.NewFlagSet("", pflag.ContinueOnError)
	bytes := size.Uint64("bytes", 0, "")
	ReadNumbers(size)
	for _, entry := range entries {
		at := strings.LastIndex(entry, "=")
		if at < 0 {
			return fmt.Errorf("%q is not PREFIX=SIZE; write it as in tenant:*:=100MiB", entry)
		}
		if size.Set("bytes", entry[at+1:]) != nil {
			return fmt.Errorf("the size in %q is invalid; write it as in 512KiB, 10MB or 1GiB, or use 0 for no limit", entry)
		}
		if _, repeated := (*l)[entry[:at]]; repeated {
			return fmt.Errorf("%q has two quotas; remove one", entry[:at])
		}
		(*l)[entry[:at]] = *bytes
	}
	return nil
}

func (l *quotaList) String() string {
	var entries []string
	for _, pattern := range slices.Sorted(maps.Keys(*l)) {
		entries = append(entries, fmt.Sprintf("%s=%d", pattern, (*l)[pattern]))
	}
	return strings.Join(entries, ",")
}

func (l *quotaList) Type() string { return "quotas" }

// reloadQuotas applies the quotas of the configuration file. An invalid quota does not stop the rest
// of a reload, which may have to revoke a token.
func reloadQuotas(n *server.Node, quotas map[string]uint64, logger hclog.Logger) {
	needRestart, err := n.ReloadQuotas(quotas)
	if err != nil {
		n.MarkReloadFailed()
		logger.Error("the memory quotas were not reloaded; correct the file and send SIGHUP again", "error", err)
	}
	if len(needRestart) > 0 {
		logger.Warn("changed settings need a restart; adding or removing a memory quota takes effect only when you restart the node", "settings", []string{quotasFlag}, "added_or_removed", needRestart)
	}
}
