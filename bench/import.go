package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
)

// importWork is a table of likes.
type importWork struct {
	name  string
	likes int // of each counter; 0 means that one counter has all
}

func (w importWork) String() string { return w.name }

func importWorks() []importWork { return []importWork{{"one-counter", 0}, {"ten-per-group", 10}} }

// file returns the table as CSV. The users are in random order, and all of a counter are tied.
func (w importWork) file(rows int) []byte {
	groups := 1
	if w.likes > 0 {
		groups = max(1, rows/w.likes)
	}
	text := []byte("group,key,user,value\n")
	for i := range rows {
		text = fmt.Appendf(text, "%s,likes,%s,1\n", group(i%groups), uuid(i))
	}
	return text
}

// imports runs the commands tally import and tally export against three new nodes.
func (b *bench) imports(ctx context.Context) error {
	chosen, err := choose(importWorks(), b.works)
	if err != nil {
		return err
	}
	program := filepath.Join(b.Dir, "tally")
	if _, err := rig.Execute(ctx, "go", "build", "-o", program, "./cmd/tally"); err != nil {
		return err
	}
	for _, w := range chosen {
		if err := b.importAndExport(ctx, program, w); err != nil {
			return fmt.Errorf("%s: %w", w, err)
		}
	}
	return nil
}

func (b *bench) importAndExport(ctx context.Context, program string, w importWork) (err error) {
	in, out := filepath.Join(b.Dir, w.name+".csv"), filepath.Join(b.Dir, w.name+"-export.csv")
	if err := os.WriteFile(in, w.file(b.size), 0o600); err != nil {
		return err
	}
	s, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return err
	}
	var urls []string
	for _, n := range s.Nodes {
		urls = append(urls, n.URL())
		defer func() { err = errors.Join(err, n.Kill()) }()
	}
	fmt.Printf("\n%s: %d rows, three nodes\n", w, b.size)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "  command\tseconds\tCPU seconds: command\tall nodes")
	for _, step := range [][]string{{"import", "import", in}, {"import again", "import", in}, {"export", "export", "--contributions", out}} {
		command := exec.CommandContext(ctx, program, append(step[1:], "--endpoints", strings.Join(urls, ","))...)
		begin, before := time.Now(), proc.CPUTime(rig.PIDs(s.Nodes)...)
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", step[0], err, output)
		}
		fmt.Fprintf(table, "  %s\t%.1f\t%.1f\t%.1f\n", step[0], time.Since(begin).Seconds(),
			(command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds(), (proc.CPUTime(rig.PIDs(s.Nodes)...) - before).Seconds())
	}
	exported, err := os.ReadFile(out)
	if likes := bytes.Count(exported, []byte(",likes,")) - bytes.Count(exported, []byte(",likes,,")); err == nil && likes != b.size {
		err = fmt.Errorf("the export has %d likes instead of %d", likes, b.size)
	}
	return errors.Join(table.Flush(), err)
}
