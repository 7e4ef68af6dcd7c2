package checker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/command"
	"tally/jepsen-lite/internal/nodeconfig"
)

// File names in a run's folder.
const (
	HistoryFile = "history.jsonl"
	JournalsDir = "journals"
)

// Config has the options of the checks.
type Config struct {
	Floors Floors
	// LinearTimeout limits porcupine's time for one partition. 0 means 30 s.
	LinearTimeout time.Duration
	// GapsAllowed means that the faults can destroy every copy of a part of the nodes' history.
	GapsAllowed bool

	restores *history.Restores   // nil without an archive; set by Check
	nodes    nodeconfig.Settings // set by Check
}

// Check returns the verdict on the run in the folder dir. If files cannot be read or are malformed,
// it returns an error and the verdict is unknown.
func Check(dir string, config Config) (Verdict, error) {
	h, err := history.Load(filepath.Join(dir, HistoryFile))
	if err != nil {
		return Verdict{Outcome: Unknown}, err
	}
	journals := newResult("journals")
	began, _ := time.Parse(time.RFC3339, h.Run.Started) // without it, findings about the log have no time
	log, err := loadLog(filepath.Join(dir, JournalsDir), began, journals)
	if err != nil {
		return Verdict{Outcome: Unknown}, fmt.Errorf("read the journals: %w", err)
	}
	switch record, err := command.Load(dir); {
	case err == nil:
		return judgeCommand(record, h, log, *journals), nil
	case !errors.Is(err, os.ErrNotExist):
		return Verdict{Outcome: Unknown}, fmt.Errorf("read the record of the command: %w", err)
	}
	if config.nodes, err = nodeconfig.Load(dir); err != nil {
		return Verdict{Outcome: Unknown}, fmt.Errorf("read the settings of the nodes: %w", err)
	}
	if config.restores, err = loadRestores(filepath.Join(dir, history.RestoresFile)); err != nil {
		return Verdict{Outcome: Unknown}, fmt.Errorf("read the restores: %w", err)
	}
	return judge(h, log, *journals, config), nil
}

// judge runs all checks.
func judge(h *history.History, log *committedLog, journals Result, config Config) Verdict {
	if config.LinearTimeout == 0 {
		config.LinearTimeout = 30 * time.Second
	}
	resolveBulks(h, log)
	findRevisions(h, log)
	stats := statsOf(h, log) // with the replies that joinClusters removes
	clusters := joinClusters(h, log, &journals)
	replayed, watched, ranked := newResult("replay"), newResult("watch"), newResult("rankings")
	viewed, consumed := newResult("queries"), newResult("consumers")
	queries := readQueries(h, replayed)
	readings := len(queries)
	queries = slices.Concat(queries, rankQueries(h, ranked), withoutLost(resetQueries(h, watched), clusters), withoutLost(copyQueries(h, watched, consumed), clusters))
	queries = append(queries, withoutLost(viewQueries(h, viewed), clusters)...)
	archived := newResult("archive")
	queries = append(queries, withoutLost(restoreQueries(config.restores, h, archived), clusters)...)
	r := runReplay(log, h, watchedIn(h), queries, replayed)
	r.checkAnswers()
	replayed.Checked = len(h.Operations) + len(log.entries)
	replayed.summarize("%d entries, %d reads and %d changes compared with a model", len(log.entries), readings, len(h.Operations)-readings-len(pagesIn(h)))
	checkWatch(r, watched)
	checkConsumers(r, config, consumed)
	checkRankings(h, ranked)
	checkViews(h, viewed)
	linear, failed := checkLinear(r, clusters, config.LinearTimeout)

	v := Verdict{Outcome: Valid, Stats: stats, Failed: failed}
	v.Results = []Result{
		journals, checkHashes(log, h), *replayed, checkRealTime(r), linear, checkBounds(h), checkTickets(h),
		checkOnce(h), checkAdmitted(h), *watched, *consumed, *ranked, *viewed, checkLimit(r, config.nodes), checkMembers(r), checkAvailable(h, config.Floors),
		checkFaults(v.Stats, config.Floors), checkFloors(v.Stats, config.Floors), checkComplete(h, log),
	}
	if config.restores != nil {
		v.Results = append(v.Results, *archived)
	}
	for _, result := range v.Results {
		v.Outcome = worse(v.Outcome, result.Outcome)
	}
	return v
}

// finalNodes returns the nodes that have reported their state hash at the end, sorted.
func finalNodes(h *history.History) (nodes []string) {
	for _, shown := range h.Hashes {
		if shown.What.Final && !slices.Contains(nodes, shown.What.Node) {
			nodes = append(nodes, shown.What.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// generatedSuffix matches what --peers adds to a node's name. Clients and journals use the name.
var generatedSuffix = regexp.MustCompile(`-[0-9a-f]{8}$`)

// checkComplete checks that the run was not interrupted. At its end, every member must have
// reported its state hash. Each of these nodes must have served a change and a read, and must have
// a journal.
func checkComplete(h *history.History, log *committedLog) Result {
	result := newResult("complete")
	if !h.Ended {
		result.unknown("the history has no last line: the run was interrupted")
	}
	reads, changes := map[string]int{}, map[string]int{}
	for i := range h.Operations {
		o := &h.Operations[i]
		switch {
		case !o.Op.Final || !o.OK():
		case o.Op.Kind == history.Read:
			reads[o.Op.Node]++
			result.Checked++
		default:
			changes[o.Op.Node]++
		}
	}
	nodes := finalNodes(h)
	for _, id := range nodes {
		node := generatedSuffix.ReplaceAllString(id, "")
		if reads[node] == 0 || changes[node] == 0 {
			result.unknown("%s had %d final reads and %d final changes", node, reads[node], changes[node])
		}
		if !log.nodes[node] {
			result.unknown("the journal of %s has no entry", node)
		}
	}
	var members []string // at the end
	for _, e := range log.entries {
		if e.members != nil {
			members = e.members
		}
	}
	if len(nodes) < max(1, len(members)) {
		result.unknown("%v reported their state at the end; the members are %v", nodes, members)
	}
	result.summarize("%d final reads, from %v", result.Checked, nodes)
	return *result
}
