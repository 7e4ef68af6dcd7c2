package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"tally/internal/launch"
)

// ProfilePath returns the file of the CPU profile with this name.
func (r *Rig) ProfilePath(name string) string { return filepath.Join(r.Profiles, name+".pprof") }

// Profile writes a CPU profile of a node of this tree, for the time that during takes. The other end
// is cmd/node/profile.go.
func (r *Rig) Profile(ctx context.Context, name string, n *launch.Node, during func() error) error {
	if err := os.MkdirAll(r.Profiles, 0o755); err != nil {
		return err
	}
	socket := &net.UnixAddr{Name: fmt.Sprintf("%s.%d", r.nodeLink(), n.Process.PID)}
	var conn *net.UnixConn
	dial := func(context.Context) (err error) {
		conn, err = net.DialUnix("unix", nil, socket)
		return err
	}
	if err := Until(ctx, dial, n); err != nil {
		return fmt.Errorf("profile of %s: %w", n.ID, err)
	}
	defer func() { _ = conn.Close() }()
	if err := errors.Join(during(), conn.CloseWrite()); err != nil {
		return err
	}
	profile, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	fmt.Printf("  profile: go tool pprof -top %s\n", r.ProfilePath(name))
	return os.WriteFile(r.ProfilePath(name), profile, 0o644)
}

// ProfileAll is like Profile for several nodes. It adds their IDs to the name.
func (r *Rig) ProfileAll(ctx context.Context, name string, nodes []*launch.Node, during func() error) error {
	if len(nodes) == 0 {
		return during()
	}
	return r.Profile(ctx, name+"-"+nodes[0].ID, nodes[0], func() error {
		return r.ProfileAll(ctx, name, nodes[1:], during)
	})
}
