//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// recheck checks an earlier run again from its folder, and replaces its verdict and report. It
// derives checker.Floors from the original command line.
func recheck(folder string) (code int, err error) {
	data, err := os.ReadFile(filepath.Join(folder, "run.json"))
	if err != nil {
		return exitUnknown, err
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil || len(r.Command) == 0 {
		return exitUnknown, fmt.Errorf("%s is not the folder of a run: %w", filepath.Join(folder, "run.json"), errors.Join(err, errNoRun))
	}
	s, err := parseSettings(r.Command[1:])
	if err != nil {
		return exitUnknown, fmt.Errorf("the run's command line: %w", err)
	}
	if err := verifyEvidence(folder, r.Checksums); err != nil {
		fmt.Println("verdict:", checker.Unknown)
		return exitUnknown, err // the run's own verdict and report stay
	}
	verdict, err := judge(&r, s, folder)
	if err := errors.Join(err, writeReport(&r, verdict, folder)); err != nil {
		return exitUnknown, err
	}
	return conclude(&r, verdict), nil
}

var errNoRun = errors.New("run.json has no command line")

// ednFile is the name of the history in Jepsen's format.
const ednFile = "history.edn"

// exportEDN converts the history of a run to Jepsen's format.
func exportEDN(folder string) (err error) {
	in, err := os.Open(filepath.Join(folder, checker.HistoryFile))
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := os.Create(filepath.Join(folder, ednFile))
	if err != nil {
		return err
	}
	return errors.Join(history.WriteEDN(out, in), out.Close())
}
