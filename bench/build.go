package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// variant is a build of Tally with its flags.
type variant struct {
	name, program string
	flags         []string
}

const boltdbName = "tally, boltdb"

// variants returns the variants to compare. The first is this tree with its default settings, and
// the older commit is the last.
func (b *bench) variants(ctx context.Context) ([]variant, error) {
	variants := []variant{{name: "tally", program: b.program}}
	if b.wants("boltdb") {
		variants = append(variants, variant{boltdbName, b.program, []string{"--log-store", "boltdb"}})
	}
	if b.old == "" {
		return variants, nil
	}
	program, err := b.buildOld(ctx)
	return append(variants, variant{name: "tally, " + b.old, program: program}), err
}

// build compiles the program of a node from this tree.
func (b *bench) build(ctx context.Context) (program string, err error) {
	program, tags := filepath.Join(b.dir, "node"), ""
	if b.profiles != "" {
		tags = "profile"
	}
	_, err = execute(ctx, ".", "go", "build", "-tags", tags, "-o", program, "./cmd/node")
	return program, err
}

// buildOld compiles the program of a node from the older commit, and keeps it in bin/ for later runs.
func (b *bench) buildOld(ctx context.Context) (program string, err error) {
	commit, err := execute(ctx, ".", "git", "rev-parse", "--verify", "--short=12", b.old+"^{commit}")
	if err != nil {
		return "", err
	}
	if program, err = filepath.Abs(filepath.Join("bin", "node-"+commit)); err != nil {
		return "", err
	}
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	tree := filepath.Join(b.dir, "old")
	if _, err := execute(ctx, ".", "scripts/sources.sh", commit, tree); err != nil {
		return "", err
	}
	_, err = execute(ctx, tree, "go", "build", "-o", program, "./cmd/node")
	return program, err
}

// execute runs a program in dir and returns its output.
func execute(ctx context.Context, dir, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
