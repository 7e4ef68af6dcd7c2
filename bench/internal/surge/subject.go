package surge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"tally/bench/internal/rig"
)

// subject is a case with its settings, and with the programs of one commit.
type subject struct {
	Case
	node, driver []string // commands
	length       time.Duration
	loops        float64
	profiled     bool
	connections  int // of a crowd
}

// label names the subject in a chart.
func (s subject) label() string {
	if s.kind == rival {
		return strings.Fields(s.what)[0]
	}
	return "Tally, " + s.name
}

// apart returns a command for the callers' core. Beside busy loops it needs its own session, or it
// would use up the nodes' share.
func (s subject) apart(command ...string) []string {
	if s.loops == 0 {
		return command
	}
	return ownSession(command...)
}

// buildAll compiles everything first, while this process still has all cores.
func (r *run) buildAll(ctx context.Context) (subjects []subject, _ error) {
	for _, c := range r.Cases {
		commits := []string{""}
		if r.Old != "" && c.kind != rival {
			commits = append(commits, r.Old)
		}
		for _, commit := range commits {
			s := r.newSubject(c, commit)
			var nodeErr, driverErr, proxyErr error
			s.node, nodeErr = r.buildNode(ctx, commit)
			s.driver, driverErr = r.buildDriver(ctx, c, commit)
			if c.proxied {
				_, proxyErr = exec.LookPath("haproxy")
			}
			if err := errors.Join(nodeErr, driverErr, proxyErr); err != nil {
				return nil, fmt.Errorf("%s: %w; --work selects other cases", c, err)
			}
			subjects = append(subjects, s)
		}
	}
	return subjects, nil
}

func (r *run) newSubject(c Case, commit string) subject {
	length, loops := c.defaults()
	if r.Loops >= 0 {
		loops = r.Loops
	}
	if c.kind == crowd {
		c.what = fmt.Sprint(r.Viewers, " ", c.what)
		c.callers.Viewers, c.callers.Patience, c.callers.Polite = r.Viewers, r.Patience, r.Polite
	}
	if commit != "" {
		c.name += "@" + filepath.Base(commit)
	}
	return subject{
		Case: c, length: cmp.Or(r.Time, length), loops: loops, connections: c.callers.Viewers,
		profiled: r.rig.Profiles != "" && commit == "",
	}
}

func (r *run) buildNode(ctx context.Context, commit string) ([]string, error) {
	if commit == "" && r.Program != "" {
		program, err := exec.LookPath(r.Program)
		return append([]string{program, "serve"}, r.NodeFlags...), err
	}
	program, err := r.rig.BuildNode(ctx, commit)
	return append([]string{program}, r.NodeFlags...), err
}

func (r *run) buildDriver(ctx context.Context, c Case, commit string) ([]string, error) {
	switch c.kind {
	case rival:
		program, err := rig.Build(ctx, "bench-clients", "bench/clients", ".")
		if err == nil {
			_, err = rig.Execute(ctx, program, "provide", c.name)
		}
		return []string{program, "drive", c.name}, err
	case nodeService:
		node, missing := exec.LookPath("node")
		tree, err := r.rig.Sources(ctx, commit)
		return []string{node, "bench/internal/driver/service.mjs", tree + "/sdk/js/src/index.js"}, errors.Join(missing, err)
	case crowd:
		commit = "" // it uses no client
	}
	program, err := r.rig.BuildCaller(ctx, commit, "./bench/internal/driver")
	return []string{program}, err
}
