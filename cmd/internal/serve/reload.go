package serve

import (
	"context"
	"maps"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"tally/internal/system/stall"
	"tally/server"
)

// These are the only settings whose new values a reload applies. Certificates, keys and rules are read
// again from the same files.
const (
	logLevelFlag = "log-level"
	quotasFlag   = "prefix-bytes-max"
)

// reloadAt reloads the certificates, keys, rules, quotas and log level at each signal, until ctx
// ends. If a file cannot be used, or reading it hangs, nothing changes.
func (s *settings) reloadAt(ctx context.Context, signals <-chan os.Signal, n *server.Node, logger hclog.Logger) {
	var guard stall.Guard
	for {
		select {
		case <-signals:
		case <-ctx.Done():
			return
		}
		file, err := stall.Call(context.WithoutCancel(ctx), &guard, "the file of --config", stall.ReloadTimeout, s.reread)
		if err == nil {
			err = n.Reload()
		}
		if err != nil {
			n.MarkReloadFailed()
			logger.Error("nothing was reloaded; correct the file and send SIGHUP again", "error", err)
			continue
		}
		logger.Info("certificates, keys, rules, revoked tokens and log level were reloaded", "log_level", file.logLevel)
		logger.SetLevel(hclog.LevelFromString(file.logLevel))
		if !s.fixed[quotasFlag] {
			reloadQuotas(n, file.quotas, logger)
		}
		if len(file.changed) > 0 {
			logger.Warn("changed settings need a restart; the node uses their old values until you restart it", "settings", file.changed)
		}
	}
}

// rereadFile is what a reload has found in the configuration file.
type rereadFile struct {
	logLevel string
	quotas   map[string]uint64
	changed  []string // the names of the other settings that have changed
}

// reread reads the configuration file again. The file cannot change what flags or the environment
// have set.
func (s *settings) reread() (rereadFile, error) {
	next := defaultSettings()
	flags := flagSet(next.flagGroups())
	if err := s.applyFile(flags, maps.Clone(s.fixed)); err != nil {
		return rereadFile{}, err
	}
	if s.fixed[logLevelFlag] {
		next.LogLevel = s.LogLevel
	}
	running := *s // a copy, because defining a flag writes its variable
	current := flagSet(running.flagGroups())
	var changed []string
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != logLevelFlag && f.Name != quotasFlag && !s.fixed[f.Name] && f.Value.String() != current.Lookup(f.Name).Value.String() {
			changed = append(changed, f.Name)
		}
	})
	return rereadFile{logLevel: next.LogLevel, quotas: next.Node.PrefixBytesMax, changed: changed}, next.checkLog()
}
