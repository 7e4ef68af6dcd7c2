package checker

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"tally/jepsen-lite/history"
)

// loadRestores returns nil if the run had no archive.
func loadRestores(path string) (restores *history.Restores, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &restores)
	}
	return restores, err
}

// restoreQueries compares the restored states with the model. It also checks that nothing is corrupt,
// and that the archive has everything that the nodes showed before their clean stop. Gaps are
// allowed, because the nodes keep a very short log.
func restoreQueries(restores *history.Restores, h *history.History, result *Result) (queries []query) {
	if restores == nil {
		return nil
	}
	gaps := 0
	for _, problem := range restores.Problems {
		if strings.HasPrefix(problem, "there is a gap") || strings.HasPrefix(problem, "the changes after revision") {
			gaps++
		} else {
			result.violation("%s", problem)
		}
	}
	var newest uint64
	for _, state := range restores.States {
		newest = max(newest, state.Revision)
		queries = append(queries, query{revision: state.Revision, answer: func(r *replay) { compareRestored(r, state, result) }})
	}
	for _, shown := range h.Hashes {
		if shown.What.Final && shown.What.Index > newest {
			result.violation("the archive ends at revision %d, but %s had applied %d before its clean stop", newest, shown.What.Node, shown.What.Index)
		}
	}
	result.summarize("%d restores to random revisions of %d series with %d gaps", len(queries), restores.Series, gaps)
	return queries
}

func compareRestored(r *replay, state history.RestoredState, result *Result) {
	result.Checked++
	compare := func(name string) {
		if got, want := state.Groups[name], r.read(name).counters; !slices.Equal(got, want) {
			result.violation("a restore to revision %d has %v in %q, but the model has %v", state.Revision, got, name, want)
		}
	}
	for name := range state.Groups {
		compare(name)
	}
	for name := range r.state {
		if _, compared := state.Groups[name]; !compared {
			compare(name)
		}
	}
}
