package report

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/command"
)

// PageFile is the name of the page that Write creates.
const PageFile = "report.html"

// Run describes a run, in addition to its history and verdict.
type Run struct {
	Command []string
	Seed    uint64
	Nodes   int
	Started time.Time
	Seconds float64 // from start to end
	// Versions are those of the program under test and its environment.
	Versions []Version
	// Skipped are the capabilities and the kinds of faults that are missing here, with the reasons.
	Skipped []Skipped
	// NeverProved are the kinds of faults that were not injected, or had no effect.
	NeverProved []string
	// Troubles are problems of the run itself.
	Troubles []string
	Leaders  []Leader
}

// Leader is a period during which a node was the leader. Times are relative to the start of the
// history.
type Leader struct {
	Machine string        `json:"machine"`
	Node    string        `json:"node"`
	Term    uint64        `json:"term"`
	From    time.Duration `json:"fromNs"`
	To      time.Duration `json:"toNs"`
}

// Version is the version of one program or library.
type Version struct{ What, Version string }

// Skipped is a capability or a kind of fault that is missing here, with the reason.
type Skipped struct{ What, Why string }

// Write writes the report into the folder dir. If the history could not be read, h is nil and the
// report has only the verdict.
func Write(dir string, run Run, verdict checker.Verdict, h *history.History) error {
	if h == nil {
		h = &history.History{}
	}
	linked, err := writeFailed(dir, verdict.Failed)
	if err != nil {
		return err
	}
	content := newPage(run, verdict, h, linked)
	content.Output, err = command.OutputTail(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	var page bytes.Buffer
	if err := pageTemplate.Execute(&page, content); err != nil {
		return fmt.Errorf("write the page: %w", err)
	}
	return os.WriteFile(filepath.Join(dir, PageFile), page.Bytes(), 0o644)
}

// notInNames matches characters that are replaced in file names.
var notInNames = regexp.MustCompile(`[^A-Za-z0-9.-]+`)

// failedPage is the page of a group that is not linearizable.
type failedPage struct {
	Group, File, Result string
	Operations          int
}

func writeFailed(dir string, failed []checker.Partition) ([]failedPage, error) {
	var pages []failedPage
	for i := range failed {
		p := &failed[i]
		file := fmt.Sprintf("linear-%d-%s.html", i+1, notInNames.ReplaceAllString(p.Name, "_"))
		if err := p.Visualize(filepath.Join(dir, file)); err != nil {
			return nil, fmt.Errorf("write the operations of %s: %w", p.Name, err)
		}
		pages = append(pages, failedPage{Group: p.Name, File: file, Result: string(p.Result), Operations: len(p.Operations)})
	}
	return pages, nil
}
