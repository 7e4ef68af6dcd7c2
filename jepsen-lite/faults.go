//go:build linux

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tally/jepsen-lite/internal/nemesis"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/schedule"
	"tally/jepsen-lite/internal/workload"
)

// chooseFaults sets the faults of --nemesis.
func (s *settings) chooseFaults(list string) (err error) {
	if s.Nemeses, err = choose(list, s.kindNames()); err != nil {
		return fmt.Errorf("--nemesis: %w", err)
	}
	if list != "all" {
		return nil
	}
	for _, k := range s.kinds() {
		// The faults of any node also hit followers. A command's timeouts may not allow for slow disks.
		if strings.HasSuffix(k.Name, "-follower") || s.Exec != "" && delaysSyncs(k) {
			s.Nemeses = slices.DeleteFunc(s.Nemeses, func(name string) bool { return name == k.Name })
		}
	}
	return nil
}

// chooseScenario sets the faults of --scenario.
func (s *settings) chooseScenario(text string) (err error) {
	if s.Steps, err = schedule.ParseSteps(text); err != nil {
		return fmt.Errorf("--scenario: %w", err)
	}
	known := s.kindNames()
	for _, step := range s.Steps {
		if !slices.Contains(known, step.Kind) {
			return fmt.Errorf("--scenario: there is no %q; there are %s", step.Kind, strings.Join(known, ", "))
		}
		if step.Duration > 0 && !takesDuration(step.Kind) {
			return fmt.Errorf("--scenario: %s ends by itself; omit its duration", step.Kind)
		}
		s.Nemeses = append(s.Nemeses, step.Kind)
	}
	return nil
}

// takesDuration reports whether a fault is one state that can last for any time.
func takesDuration(name string) bool {
	return isOutage(name) || hasPrefix(name, "loss", "power-cut-", "slow-disk", "disk-hang", "disk-error", "disk-full", "clock-forward", "clock-back")
}

// fitsCommand reports whether --exec can have a fault. The other faults need namespaces or steady
// traffic, or discard acknowledged changes on purpose.
func fitsCommand(k nemesis.Kind) bool {
	return delaysSyncs(k) || len(k.Needs) == 0 && (isOutage(k.Name) || k.Name == "rolling-restart" || k.Name == "hand-over")
}

func delaysSyncs(k nemesis.Kind) bool { return slices.Contains(k.Needs, proc.SlowSyncs) }

func isOutage(name string) bool {
	return hasPrefix(name, "kill-", "pause-", "partition-", "delay", "drip", "stall", "reset", "duplicates")
}

func hasPrefix(name string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// requireFaults returns an error if the run would not test what it was asked to.
func requireFaults(s settings, possible []nemesis.Kind, skipped []nemesis.Skip) error {
	if len(possible) > 0 && len(s.Steps) == 0 {
		return nil
	}
	var errs []error
	for _, skip := range skipped {
		errs = append(errs, fmt.Errorf("%s is impossible here (%s)", skip.Kind, skip.Reason))
	}
	return errors.Join(errs...)
}

// kindNames returns the faults that fit --peers, --shipped, --exec, --archive and --audience.
func (s settings) kindNames() []string {
	var names []string
	for _, k := range nemesis.Kinds() {
		if k.Shipped && len(s.Shipped) == 0 || k.Workloads && len(s.Shipped) > 0 || k.Archive && !s.archives() || k.Audience && !s.Audience {
			continue
		}
		if s.Exec != "" && !fitsCommand(k) {
			continue
		}
		if k.Mode == nemesis.AnyMode || (k.Mode == nemesis.WithPeers) == s.Peers {
			names = append(names, k.Name)
		}
	}
	return names
}

// kinds returns the requested kinds of faults.
func (s settings) kinds() []nemesis.Kind {
	var kinds []nemesis.Kind
	for _, k := range nemesis.Kinds() {
		if slices.Contains(s.Nemeses, k.Name) {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

func listKinds() {
	fmt.Println("faults:")
	for _, k := range nemesis.Kinds() {
		if k.Shipped {
			k.Does = "with --shipped: " + k.Does
		}
		fmt.Printf("  %-25s %s\n", k.Name, k.Does)
	}
	fmt.Println("workloads:", strings.Join(workload.Names(), " "))
}
