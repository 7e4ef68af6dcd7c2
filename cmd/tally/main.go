package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/term"

	"tally/cmd/internal/process"
)

func main() {
	p := &program{Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	process.Exit(p.Run(process.UntilSignal(), os.Args[1:]))
}

// program is what tally needs from its process. Tests replace it.
type program struct {
	Environ        []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	args     []string
	settings settings
}

// Run runs one command line and returns the exit code.
func (p *program) Run(ctx context.Context, args []string) int {
	p.args = args
	root := newCommand(p)
	root.SetArgs(args)
	command, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	e := explain(err, ctx.Err() != nil)
	if isCheck(command) && e.code != exitOK {
		return p.checkFailed(err, e)
	}
	if e.text != "" {
		fmt.Fprintf(p.Stderr, "tally: %s\n", e.text)
	}
	if e.next != "" {
		fmt.Fprintln(p.Stderr, e.next)
	}
	return e.code
}

// getenv returns the value of an environment variable, or "".
func (p *program) getenv(name string) string {
	for _, entry := range p.Environ {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// isTerminal reports whether stream is a terminal.
func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// calledAs returns the command that starts this program, for examples to paste. Under "go run" the
// binary is temporary, so it returns the go run command.
func calledAs() string {
	path, err := os.Executable()
	if err == nil && strings.Contains(filepath.ToSlash(path), "/go-build") {
		return "go run ./cmd/tally"
	}
	return "tally"
}
