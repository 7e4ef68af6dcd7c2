//go:build jepsen

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"

	"tally/fsm"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/jepsen-lite/history"
)

// samplesPerRange is how many random revisions are restored in each range, besides its two ends.
const samplesPerRange = 10

// init adds subcommands that read an archive in a directory, as tally does:
//
//	node newest DIR         writes the newest state as a backup
//	node revision DIR R     fails unless revision R can be restored
//	node sample DIR SEED    checks the archive, restores random revisions, and writes history.Restores
func init() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "newest":
		err = writeNewest(args[1])
	case len(args) == 3 && args[0] == "sample":
		err = writeSamples(args[1], args[2])
	case len(args) == 3 && args[0] == "revision":
		err = tryRevision(args[1], args[2])
	default:
		return
	}
	if err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}

func openState(dir string, until archive.Until) (io.ReadCloser, error) {
	store, err := objstore.Open(dir, objstore.Access{})
	if err != nil {
		return nil, err
	}
	state, err := archive.Read(context.Background(), store, until, nil)
	if err != nil {
		return nil, err
	}
	return state.Backup(), nil
}

func writeNewest(dir string) error {
	backup, err := openState(dir, archive.Until{})
	if err != nil {
		return err
	}
	_, err = io.Copy(os.Stdout, backup)
	return errors.Join(err, backup.Close())
}

func tryRevision(dir, text string) error {
	revision, err := strconv.ParseUint(text, 10, 64)
	if err == nil {
		_, err = restoreRevision(dir, revision)
	}
	return err
}

func writeSamples(dir, seedText string) error {
	seed, seedErr := strconv.ParseUint(seedText, 10, 64)
	store, err := objstore.Open(dir, objstore.Access{})
	if err = errors.Join(seedErr, err); err != nil {
		return err
	}
	reports, err := archive.Check(context.Background(), store, nil)
	restores, random := history.Restores{Series: len(reports)}, rand.New(rand.NewPCG(seed, 0))
	if err != nil {
		restores.Problems = []string{err.Error()}
	}
	for _, report := range reports {
		restores.Problems = append(restores.Problems, report.Problems...)
		for _, r := range report.Ranges {
			revisions := []uint64{r.From.Revision, r.To.Revision}
			for range samplesPerRange {
				revisions = append(revisions, r.From.Revision+random.Uint64N(r.To.Revision-r.From.Revision+1))
			}
			for _, revision := range revisions {
				if state, err := restoreRevision(filepath.Join(dir, report.Series), revision); err != nil {
					restores.Problems = append(restores.Problems, fmt.Sprintf("cannot restore revision %d: %v", revision, err))
				} else {
					restores.States = append(restores.States, state)
				}
			}
		}
	}
	return json.NewEncoder(os.Stdout).Encode(restores)
}

func restoreRevision(dir string, revision uint64) (history.RestoredState, error) {
	state := history.RestoredState{Revision: revision, Groups: map[string][]history.Counter{}}
	backup, err := openState(dir, archive.Until{Revision: revision})
	if err != nil {
		return state, err
	}
	machine := fsm.NewMachine(fsm.Config{})
	if err := errors.Join(machine.Restore(backup), backup.Close()); err != nil {
		return state, err
	}
	for _, g := range machine.List("", "", math.MaxInt, true).Groups {
		for _, c := range g.Counters {
			state.Groups[g.Group] = append(state.Groups[g.Group], history.Counter{Key: c.Key, Value: c.Value})
		}
	}
	return state, nil
}
