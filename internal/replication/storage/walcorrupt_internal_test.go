package storage

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

// scanFiles returns what a start finds in f, the files of segments, without using the disk.
func scanFiles(f files, segments []segment) *walLog {
	log, tail := &walLog{}, segments[len(segments)-1]
	for _, s := range segments {
		log.segments = append(log.segments, scanSegment(s.segmentInfo, f[s.name()], walPosition{tail.ID, uint64(tail.end)}.in(s.segmentInfo)))
	}
	return log
}

// TestEachBitCostsAtMostItsEntry flips each bit of a log with two segments. A snapshot that ends with
// the bit's entry is always enough, except for the header of the very last frame.
func TestEachBitCostsAtMostItsEntry(t *testing.T) {
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	want := storeBatches(t, log, 3)
	must(t, log.beginSegment(uint64(len(want)+1), log.segments))
	want = append(want, storeBatches(t, log, 3)...)
	good, segments, last := readFiles(t, dir), log.segments, uint64(len(want))
	must(t, log.Close())

	for _, s := range segments {
		data, index := good[s.name()], s.BaseIndex
		for bit := range 8 * s.end {
			at := bit / 8
			for index+1 < s.next() && at >= int(s.offsets[index+1-s.BaseIndex]) {
				index++
			}
			data[at] ^= 1 << (bit % 8)
			found := scanFiles(good, segments)
			for _, covered := range []uint64{index - 1, index} {
				obsolete, err := found.checkCorruption(coveredUpTo(covered), hclog.NewNullLogger())
				from, _ := s.span(index)
				if err != nil && covered == index && (index < last || at >= from+frameBytes) || obsolete > covered {
					t.Fatalf("bit %d of %s, with a snapshot at %d: deletes up to %d: %v", bit, s.name(), covered, obsolete, err)
				}
				for i := obsolete; err == nil && i < last; i++ {
					if got := entryIn(good, found, i+1); got.Term != want[i].Term || string(got.Data) != string(want[i].Data) {
						t.Fatalf("bit %d of %s, with a snapshot at %d: entry %d is %+v", bit, s.name(), covered, i+1, got)
					}
				}
			}
			data[at] ^= 1 << (bit % 8)
		}
	}
}

func entryIn(f files, log *walLog, index uint64) (entry raft.Log) {
	if s, found := log.find(index); found {
		from, to := s.span(index)
		entry, _ = decodeEntryFrame(f[s.name()][from:to])
	}
	return entry
}

// TestCoveredCorruptionIsRepairedOnce: the log keeps all that follows the snapshot, accepts further
// entries, and has nothing to report at the next start. With an older snapshot it is refused.
func TestCoveredCorruptionIsRepairedOnce(t *testing.T) {
	need.Slow(t)
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	all := storeBatches(t, log, 22)
	good, old, tail, last := readFiles(t, dir), log.segments[0], log.tail(), uint64(len(all))
	must(t, log.Close())
	in := func(s segment, index uint64) int { return int(s.offsets[index-s.BaseIndex]) + 2*frameBytes }
	change := func(s segment, data []byte) files { return good.with(s.name(), data) }
	for name, tt := range map[string]struct {
		files
		covered uint64
	}{
		"a bit":              {change(old, flipped(good[old.name()], in(old, 6))), 6},
		"a sector":           {change(old, zeroed(good[old.name()], 0, in(old, 9))), 9},
		"a truncated file":   {change(old, good[old.name()][:in(old, 5)]), old.MaxIndex},
		"a missing file":     {change(old, nil), old.MaxIndex},
		"another file":       {change(old, good[tail.name()]), old.MaxIndex},
		"the last segment":   {change(tail, flipped(good[tail.name()], in(tail, last-6))), last - 6},
		"the last entry":     {change(tail, flipped(good[tail.name()], in(tail, last))), last},
		"both, with no mark": {change(tail, flipped(good[tail.name()], in(tail, last-6))).with(old.name(), nil).with(walMarkFile, nil), last - 6},
	} {
		t.Run(name, func(t *testing.T) {
			tt.write(t, dir)
			open := func(covered uint64) (*walLog, error) {
				return openWAL(dir, smallSegmentBytes, coveredUpTo(covered), hclog.NewNullLogger())
			}
			if _, err := open(tt.covered - 1); !errors.Is(err, ErrDamaged) {
				t.Fatalf("with an older snapshot: %v", err)
			}
			want := all[tt.covered:last:last]
			for start := range uint64(2) {
				log, err := open(tt.covered)
				must(t, err)
				if log.repaired != (start == 0) {
					t.Errorf("start %d reports corruption: %t", start, log.repaired)
				}
				batch := batchOf(last+1+start, 1, 1, 40)
				want = append(want, batch...)
				must(t, errors.Join(log.StoreLogs(batch), compareLog(log, want), log.Close()))
			}
		})
	}
}

// TestIndexFrameHidesNoLoss: after a crash, the last segment can end with an index frame. That batch
// is valid, but says nothing about the entries before it.
func TestIndexFrameHidesNoLoss(t *testing.T) {
	s, data := segment{BaseIndex: 1, MinIndex: 1}.withEntries(batchOf(1, 1, 2, 40), nil)
	_, index := s.withIndex()
	data = append(flipped(data, int(s.offsets[1])+2*frameBytes), index...)
	if found := scanSegment(s.segmentInfo, data, 0); found.lost < 2 {
		t.Errorf("the log ends before entry %d, and nothing is lost", found.next())
	}
}
