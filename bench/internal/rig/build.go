package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// BuildNode returns the program of a node, from a commit or, if that is empty, from this tree.
func (r *Rig) BuildNode(ctx context.Context, commit string) (string, error) {
	if commit != "" {
		return r.buildOldNode(ctx, commit)
	}
	if _, err := os.Stat(r.nodeLink()); err == nil {
		return r.nodeLink(), nil
	}
	tags := ""
	if r.Profiles != "" {
		tags = "profile"
	}
	program, err := Build(ctx, "bench-node"+tags, ".", "-tags", tags, "./cmd/node")
	if err != nil {
		return "", err
	}
	return r.nodeLink(), os.Symlink(program, r.nodeLink())
}

// nodeLink is a link to this tree's node. The sockets for profiles are beside it.
func (r *Rig) nodeLink() string { return filepath.Join(r.Dir, "node") }

func (r *Rig) buildOldNode(ctx context.Context, commit string) (string, error) {
	hash, err := Execute(ctx, "git", "rev-parse", "--verify", "--short=12", commit+"^{commit}")
	if err != nil {
		return "", err
	}
	kept := filepath.Join("bin", "node-"+hash)
	if _, err := os.Stat(kept); err == nil {
		return filepath.Abs(kept)
	}
	tree, err := r.Sources(ctx, commit)
	if err != nil {
		return "", err
	}
	return Build(ctx, filepath.Base(kept), tree, "./cmd/node")
}

// BuildCaller compiles a program in the bench/ of a commit, and so with the Go client of that commit.
func (r *Rig) BuildCaller(ctx context.Context, commit, path string) (string, error) {
	tree, err := r.Sources(ctx, commit)
	if err != nil {
		return "", err
	}
	name := "bench-" + filepath.Base(path)
	if commit != "" {
		name += "-old"
	}
	return Build(ctx, name, tree, path)
}

// Sources returns a directory with the files of a commit. An empty commit is this tree.
func (r *Rig) Sources(ctx context.Context, commit string) (string, error) {
	if commit == "" {
		return ".", nil
	}
	tree := filepath.Join(r.Dir, fmt.Sprintf("sources-%x", commit))
	if _, err := os.Stat(tree); err == nil {
		return tree, nil
	}
	_, err := Execute(ctx, "scripts/sources.sh", commit, tree)
	return tree, err
}

// Build compiles a program of a module into bin/. Go does nothing if it is up to date.
func Build(ctx context.Context, name, module string, arguments ...string) (string, error) {
	program, err := filepath.Abs(filepath.Join("bin", name))
	if err != nil {
		return "", err
	}
	_, err = Execute(ctx, append([]string{"go", "-C", module, "build", "-o", program}, arguments...)...)
	return program, err
}

// Execute runs a command and returns its output.
func Execute(ctx context.Context, command ...string) (string, error) {
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
