package rig

import (
	"context"
	"path/filepath"

	"tally/internal/launch"
)

// System is a cluster or a server that is measured. Each benchmark adds its way to call it.
type System struct {
	Name      string
	Reference bool // see turns.Contender
	Nodes     []*launch.Node
}

// Dir returns the directory with all files of the nodes.
func (s *System) Dir() string { return filepath.Dir(s.Nodes[0].DataDir) }

// Until repeats a call until it succeeds or a node exits.
func (s *System) Until(ctx context.Context, call func(context.Context) error) error {
	return Until(ctx, call, s.Nodes...)
}
