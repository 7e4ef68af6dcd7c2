package storage

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

const sectorBytes = 512

// with returns a copy of f in which one file has other content, or is missing.
func (f files) with(name string, data []byte) files {
	changed := maps.Clone(f)
	if changed[name] = data; data == nil {
		delete(changed, name)
	}
	return changed
}

func flipped(data []byte, at int) []byte {
	data = bytes.Clone(data)
	data[at] ^= 1 << (at % 7)
	return data
}

func zeroed(data []byte, from, to int) []byte {
	data = bytes.Clone(data)
	clear(data[from:min(to, len(data))])
	return data
}

// openDamaged opens f as a log in dir, and reports whether the damage is noticed. A refusal must
// leave the files as they are. Otherwise the log must have the entries in want.
func openDamaged(t *testing.T, dir, damage string, f files, want []*raft.Log) (noticed bool) {
	t.Helper()
	f.write(t, dir)
	log, err := openSmallWAL(dir)
	if err == nil {
		if err := errors.Join(compareLog(log, want), log.Close()); err != nil {
			t.Errorf("%s: %v", damage, err)
		}
		return log.repaired
	}
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("%s: %v", damage, err)
	}
	if !maps.EqualFunc(readFiles(t, dir), f, bytes.Equal) {
		t.Errorf("%s: the files were changed", damage)
	}
	return true
}

// TestDamagedWALLosesNothingSilently damages each file of a log with two segments, whose process was
// killed.
func TestDamagedWALLosesNothingSilently(t *testing.T) {
	need.Slow(t)
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	want := storeBatches(t, log, 18)
	good, segments := readFiles(t, dir), log.segments
	must(t, log.Close())
	if len(segments) != 2 {
		t.Fatalf("%d segments", len(segments))
	}
	wantRefused := func(damage string, f files) {
		t.Helper()
		if !openDamaged(t, dir, damage, f, want) {
			t.Errorf("%s is not reported", damage)
		}
	}
	for _, s := range segments {
		name, end := s.name(), s.end
		if s.sealed() {
			end = int(s.IndexStart) - frameBytes
		}
		data := good[name]
		for at := 0; at < end; at += 29 {
			wantRefused(fmt.Sprint("a bit in byte ", at, " of ", name), good.with(name, flipped(data, at)))
		}
		for at := 0; at < end; at += sectorBytes {
			wantRefused(fmt.Sprint("an empty sector at ", at, " of ", name), good.with(name, zeroed(data, at, at+sectorBytes)))
			wantRefused(fmt.Sprint("zeros from ", at, " of ", name), good.with(name, zeroed(data, at, len(data))))
			wantRefused(fmt.Sprint("only ", at, " bytes of ", name), good.with(name, data[:at]))
		}
		wantRefused("the loss of "+name, good.with(name, nil))
		wantRefused("the loss of the mark and "+name, good.with(name, nil).with(walMarkFile, nil))
	}
	tail := segments[1]
	wantRefused("another segment", good.with(tail.name(), good[segments[0].name()]).with(walMarkFile, nil))

	// Without the mark, a later batch is the evidence.
	for at := 0; at < int(tail.offsets[len(tail.offsets)-3]); at += frameBytes {
		wantRefused(fmt.Sprint("no mark, and a bit in byte ", at), good.with(tail.name(), flipped(good[tail.name()], at)).with(walMarkFile, nil))
	}
	for at := range walMarkBytes {
		if openDamaged(t, dir, "a bit in the mark", good.with(walMarkFile, flipped(good[walMarkFile], at)), want) {
			t.Errorf("a bit in byte %d of the mark stops the node", at)
		}
	}

	// With a damaged meta page, bbolt returns to the list before the second segment.
	list := good[walListFile]
	for at := 0; at < len(list); at += os.Getpagesize() {
		f := good.with(walListFile, zeroed(list, at, at+sectorBytes))
		openDamaged(t, dir, fmt.Sprint("an empty sector at ", at, " of the list"), f, want)
		openDamaged(t, dir, fmt.Sprint("no mark, and an empty sector at ", at, " of the list"), f.with(walMarkFile, nil), want)
	}
	for _, text := range [][2]string{{"Segments", "Sefments"}, {"Checksum", "Checksul"}, {`"MinIndex":1,`, `"MinIndex":3,`}, {`m{"Next`, `l{"Next`}} {
		wantRefused(text[1]+" in the list", good.with(walListFile, bytes.ReplaceAll(list, []byte(text[0]), []byte(text[1]))))
	}
}

// TestDamagedWALOfTheRelease: such a log has no mark, and its list has no checksum.
func TestDamagedWALOfTheRelease(t *testing.T) {
	dir := t.TempDir()
	released := openReleasedWAL(t, dir)
	want := storeBatches(t, released, 20)
	must(t, released.Close())
	good := readFiles(t, dir)
	for name, data := range good {
		for _, text := range [][2]string{{"Segments", "Sefments"}, {`"ID":1,`, `"ID":3,`}, {"entry 2.", "entry 3."}, {"entry 55.", "entry 54."}} {
			if changed := bytes.ReplaceAll(data, []byte(text[0]), []byte(text[1])); !bytes.Equal(changed, data) &&
				!openDamaged(t, dir, text[1], good.with(name, changed), want) {
				t.Errorf("%q in %s is not reported", text[1], name)
			}
		}
	}

	// The release lists a new segment before it creates the file.
	good.write(t, dir)
	released = openReleasedWAL(t, dir)
	must(t, errors.Join(released.DeleteRange(60, 60), released.Close()))
	if openDamaged(t, dir, "a crash", readFiles(t, dir).with(segmentInfo{BaseIndex: 60, ID: 2}.name(), nil), want[:59]) {
		t.Error("a segment that was not created yet is taken for damage")
	}
}

// TestPowerCutDuringAWrite keeps any subset of the sectors of the last batch. The log must open, keep
// what it drops, and accept entries that end where the dropped ones began.
func TestPowerCutDuringAWrite(t *testing.T) {
	for _, batches := range need.ByTier([]int{2}, []int{0, 2}) { // the first batch includes the header
		dir := t.TempDir()
		log := mustOpenWAL(t, dir)
		want := storeBatches(t, log, batches)
		before, start, name := readFiles(t, dir), log.tail().end, log.tail().name()
		batch := batchOf(uint64(len(want)+1), 1, 6, 200)
		must(t, log.StoreLogs(batch))
		written, end := readFiles(t, dir)[name], log.tail().end
		must(t, log.Close())

		firstSector, sectors := start/sectorBytes, (end-1)/sectorBytes-start/sectorBytes+1
		for kept := range 1 << sectors {
			data := bytes.Clone(before[name])
			for i := range sectors {
				if at := (firstSector + i) * sectorBytes; kept&(1<<i) != 0 {
					copy(data[at:at+sectorBytes], written[at:])
				}
			}
			before.with(name, data).write(t, dir)
			log, want := mustOpenWAL(t, dir), slices.Clone(want)
			remains := bytes.TrimRight(data[start:], "\x00")
			if bytes.Equal(data, written) {
				want, remains = append(want, batch...), nil
			}
			want = append(want, storeBatches(t, log, 1)...)
			must(t, log.Close())
			log = mustOpenWAL(t, dir)
			if err := errors.Join(compareLog(log, want), log.Close()); err != nil {
				t.Errorf("sectors %b: %v", kept, err)
			}
			var copied []byte
			for name, data := range readFiles(t, dir) {
				if strings.HasSuffix(name, unfinishedSuffix) {
					copied = append(copied, data...)
				}
			}
			if !bytes.Equal(copied, remains) {
				t.Errorf("sectors %b: %d bytes were copied, want %d", kept, len(copied), len(remains))
			}
		}
	}
}

// With an outdated mark, an acknowledged batch that is corrupt looks like an unfinished one.
func TestDroppedWriteIsNotCalledHarmless(t *testing.T) {
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	want := storeBatches(t, log, 2)
	before, name := readFiles(t, dir), log.tail().name()
	must(t, log.StoreLogs(batchOf(uint64(len(want)+1), 1, 1, 200)))
	written, end := readFiles(t, dir)[name], log.tail().end
	must(t, log.Close())
	before.with(name, flipped(written, end-20)).write(t, dir)

	var lines bytes.Buffer
	log, err := openWAL(dir, len(written), func() uint64 { return 0 }, hclog.New(&hclog.LoggerOptions{Output: &lines}))
	must(t, err)
	must(t, errors.Join(compareLog(log, want), log.Close()))
	if !strings.Contains(lines.String(), "could also be an acknowledged write") {
		t.Errorf("the log has %q", &lines)
	}
}

// TestCrashWhileTheListChanges builds each state that a crash can leave. Until the list is saved,
// the log has its old entries, and from then on the new ones.
func TestCrashWhileTheListChanges(t *testing.T) {
	need.Slow(t)
	for name, change := range map[string]func(log *walLog, all []*raft.Log) ([]*raft.Log, error){
		"a full segment": func(log *walLog, all []*raft.Log) ([]*raft.Log, error) {
			return all, log.beginSegment(uint64(len(all)+1), log.segments)
		},
		"the last entry":   func(log *walLog, all []*raft.Log) ([]*raft.Log, error) { return all[:89], log.DeleteRange(90, 90) },
		"the last entries": func(log *walLog, all []*raft.Log) ([]*raft.Log, error) { return all[:4], log.DeleteRange(5, 90) },
		"a compaction":     func(log *walLog, all []*raft.Log) ([]*raft.Log, error) { return all[70:], log.DeleteRange(1, 70) },
		"all entries":      func(log *walLog, _ []*raft.Log) ([]*raft.Log, error) { return nil, log.DeleteRange(1, 90) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			log := mustOpenWAL(t, dir)
			old := storeBatches(t, log, 30)
			before, tail := readFiles(t, dir), log.tail()
			changed, err := change(log, old)
			after := readFiles(t, dir)
			must(t, errors.Join(err, log.Close()))

			both := maps.Clone(before)
			maps.Copy(both, after)
			unlisted := both.with(walListFile, before[walListFile]).with(walSpareFile, nil)
			sealed := unlisted[tail.name()]
			for state, f := range map[string]struct {
				files
				want []*raft.Log
			}{
				"a new file":          {unlisted.with(tail.name(), before[tail.name()]), old},
				"half an index":       {unlisted.with(tail.name(), zeroed(sealed, tail.end+2*frameBytes, len(sealed))), old},
				"an index":            {before.with(tail.name(), sealed), old},
				"an index and a file": {unlisted, old},
				"the new list":        {both, changed},
			} {
				f.write(t, dir)
				log := mustOpenWAL(t, dir)
				want := append(slices.Clone(f.want), storeBatches(t, log, 15)...)
				segments, _ := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
				if len(segments) != len(log.segments) {
					t.Errorf("%s: the files are %v, want %d", state, segments, len(log.segments))
				}
				must(t, log.Close())
				if openDamaged(t, dir, state, readFiles(t, dir), want) {
					t.Errorf("%s: the log is refused", state)
				}
				released := openReleasedWAL(t, dir)
				if err := errors.Join(compareLog(released, want), released.Close()); err != nil {
					t.Errorf("%s, after a downgrade: %v", state, err)
				}
			}
		})
	}
}

// TestListIsWrittenAgain: the process may have ended because the sync of the list failed.
func TestListIsWrittenAgain(t *testing.T) {
	dir := t.TempDir()
	must(t, mustOpenWAL(t, dir).Close())
	before := readFiles(t, dir)[walListFile]
	must(t, mustOpenWAL(t, dir).Close())
	if bytes.Equal(readFiles(t, dir)[walListFile], before) {
		t.Error("bbolt has made no transaction")
	}
}
