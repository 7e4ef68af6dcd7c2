package fsm

import (
	"cmp"
	"fmt"
	"math"
	"runtime"
	"strings"

	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
)

// ledgerLoader loads holds or contributions. Their counters must have been loaded already.
type ledgerLoader struct {
	state            *state
	ledger           *ledger
	what             string // the name of a share in errors
	shares           *sorted.Builder
	deadlines, ranks sorted.Sorter

	last    string // the key of the previous share
	name    string // the encoded name of its counter
	firstMs int64  // the earliest deadline among the shares of that counter; 0 for none
	sums    sums   // of that counter
}

func newLedgerLoader(s *state, l *ledger, what string) *ledgerLoader {
	return &ledgerLoader{state: s, ledger: l, what: what, shares: sorted.NewBuilder(l.shares.Options)}
}

// load reads a section.
func (l *ledgerLoader) load(r *reader) {
	var buffer []byte
	for r.Err == nil && r.Remaining() > 0 {
		record := r.Text()
		if r.Err != nil {
			return
		}
		buffer = append(buffer[:0], record...)
		content := newReader(record)
		n, name := content.name(), record[:content.At]
		id := content.Text()
		key := record[:content.At]
		sh, err := l.ledger.parseValue(id, buffer[len(key):])
		if err = cmp.Or(content.Err, err); err != nil {
			r.Fail(fmt.Errorf("a %s: %w", l.what, err))
			return
		}
		if name != l.name {
			if _, exists := l.state.groups.Get(groups.NameOf(n.Group)).Cell(n.Key); !exists {
				r.Failf("%s %q has no counter", l.what, id)
			}
			l.endCounter()
			l.name = name
		}
		switch ranked := l.ledger.ranked; {
		case key < l.last:
			r.Failf("%s %q is out of order", l.what, id)
		case key == l.last:
			r.Failf("%s %q is there twice", l.what, id)
		case sh.deadlineMs < 0 || sh.amount == math.MinInt64 || !ranked && sh.deadlineMs == 0 || ranked && sh.amount == 0:
			r.Failf("%s %q of %d ends at %d", l.what, id, sh.amount, sh.deadlineMs)
		case ranked && (sh.revision == 0 || sh.revision > l.state.appliedIndex):
			r.Failf("%s %q has revision %d, and the applied index is %d", l.what, id, sh.revision, l.state.appliedIndex)
		}
		l.shares.Add(buffer[:len(key)], buffer[len(key):])
		l.last = key
		l.index(&sh)
	}
}

// index adds a share to the maps that snapshots omit.
func (l *ledgerLoader) index(sh *share) {
	var b keyBuffer
	name := append(b[:0], l.name...)
	l.sums.add(sh, 1)
	if l.ledger.ranked {
		l.ranks.Add(appendRankKey(name, sh.amount, sh.revision, sh.tiebreak, sh.id))
	}
	if sh.deadlineMs != 0 {
		l.deadlines.Add(appendDeadlineKey(name, sh))
		l.firstMs = min(cmp.Or(l.firstMs, sh.deadlineMs), sh.deadlineMs)
	}
}

func (l *ledgerLoader) endCounter() {
	sorted.MoveDeadline(&l.ledger.due, l.name, 0, l.firstMs)
	if l.sums.count >= summedShares {
		l.ledger.sums[strings.Clone(l.name)] = new(l.sums)
	}
	l.firstMs, l.sums = 0, sums{}
}

// finish completes the ledger.
func (l *ledgerLoader) finish() {
	l.endCounter()
	ranges := runtime.GOMAXPROCS(0)
	l.ledger.shares, l.ledger.deadlines, l.ledger.ranks = l.shares.Map(), l.deadlines.Map(ranges), l.ranks.Map(ranges)
}
