package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/internal/encoding/timetext"
)

const commandHelp = "kill, pause, resume, start or lead with a node (n1, n2, n3) or \"leader\"; check; wait 2s; quit"

// errQuit is returned by the command quit.
var errQuit = errors.New("quit")

// errNotExact means that the counters differ from the acknowledged changes.
var errNotExact = errors.New("the counters differ from the acknowledged changes")

func (s *session) run(ctx context.Context, line string) error {
	words := append(strings.Fields(line), "", "")
	command, argument := words[0], words[1]
	switch command {
	case "":
		return nil
	case "quit":
		return errQuit
	case "check":
		verdict, err := s.check(ctx)
		if verdict != "" {
			s.cluster.config.Log(verdict)
		}
		return err
	case "wait":
		return wait(ctx, argument)
	case "kill", "pause", "resume", "start", "lead":
		id, err := s.target(command, argument)
		if err != nil {
			return err
		}
		return s.act(ctx, command, id)
	}
	return fmt.Errorf("unknown command %q; use %s", line, commandHelp)
}

func (s *session) act(ctx context.Context, command, id string) error {
	switch command {
	case "kill":
		return s.cluster.Kill(id)
	case "pause":
		return s.cluster.Pause(id)
	case "resume":
		return s.cluster.Resume(id)
	case "start":
		return s.cluster.Start(ctx, id)
	}
	return s.cluster.Transfer(ctx, id)
}

// target returns the ID of the node that a command applies to. The default is the leader, except
// that resume picks a paused node and start picks a killed one.
func (s *session) target(command, argument string) (string, error) {
	if argument != "" && argument != "leader" {
		return argument, nil
	}
	wanted := map[string]State{"resume": Paused, "start": Killed}
	if state, ok := wanted[command]; ok {
		for _, n := range s.cluster.nodes {
			if n.now() == state {
				return n.ID, nil
			}
		}
		return "", fmt.Errorf("no node is %s", state)
	}
	if command == "lead" {
		return "", fmt.Errorf("name the new leader: lead %s", slices.Max(s.cluster.ids()))
	}
	if leader := s.cluster.Leader(); leader != "" {
		return leader, nil
	}
	return "", errors.New("there is no leader now; name a node")
}

func wait(ctx context.Context, argument string) error {
	pause, err := timetext.ParseDuration(argument)
	if err != nil {
		return errors.New("wait needs a duration: wait 2s")
	}
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return nil
}

// checkTimeout bounds a check, which would otherwise wait forever if the cluster has no majority.
const checkTimeout = 5 * time.Second

// check compares the counters on all nodes with the acknowledged changes, and
// describes the result in a sentence.
func (s *session) check(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c, err := s.writers.compare(ctx)
	switch p := s.writers.progress(); {
	case err != nil:
		return "", err
	case len(c.values) == 0:
		return fmt.Sprintf("%d changes acknowledged; no node can be read now: are two of three running?", c.acknowledged), nil
	case !c.exact:
		return fmt.Sprintf("NOT EXACT: %d changes acknowledged; the nodes count %v", c.acknowledged, c.values), errNotExact
	case len(p.wrong) > 0: // the writers have continued from the wrong values
		return "NOT EXACT: " + p.answers(), errNotExact
	}
	return fmt.Sprintf("exact: %d changes acknowledged, %d counted on each of %d nodes", c.acknowledged, c.acknowledged, len(c.values)), nil
}

// finalCheck resumes and starts all nodes, so that the check includes them.
func (s *session) finalCheck(ctx context.Context) (string, error) {
	for _, n := range s.cluster.nodes {
		var err error
		switch n.now() {
		case Paused:
			err = s.cluster.Resume(n.ID)
		case Killed:
			err = s.cluster.Start(ctx, n.ID)
		}
		if err != nil {
			return "", err
		}
	}
	return s.check(ctx)
}
