package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/events/packed"
	"tally/internal/replication/deadline"
	"tally/internal/replication/storage"
	"tally/internal/system/stall"
)

// Config configures a history. All fields except BestEffort, Deadlines and Registerer are required.
type Config struct {
	Retention time.Duration
	BytesMax  int64
	// BestEffort means that nobody has asked for the Retention. The history then leaves more disk space,
	// and it is no problem if it is shorter for that reason or because of BytesMax.
	BestEffort bool
	// ReserveBytes is the free disk space below which the node refuses changes. The history leaves
	// several times as much, if it can; see diskRoom.
	ReserveBytes int64
	Files        storage.Files
	FreeBytes    func() (uint64, error)
	// ClusterID is the cluster that the data directory belongs to, or "". Open deletes all other files.
	ClusterID string
	// LogTimeMs returns the log time of the state machine. Publish and Restored call it.
	LogTimeMs  func() int64
	Deadlines  deadline.Set
	Logger     hclog.Logger
	Registerer prometheus.Registerer
}

// Cluster is the Raft node of a history; see cluster.Node.
type Cluster interface {
	ID() string
	AgeTime() time.Time
	OtherMembers() (ids []string, known bool)
	AskHistory(ctx context.Context, id string, request []byte) ([]byte, error)
}

// History has the old events of a node. Only the goroutine that applies the log may call Publish
// and Restored. The other methods are safe for concurrent use.
type History struct {
	config  Config
	links   linker // nil if the files have no second names
	metrics metrics
	encoder *zstd.Encoder
	decoder *zstd.Decoder

	others
	end     context.CancelFunc
	running sync.WaitGroup
	syncs   chan func() // the writer calls these after it has tried to write everything

	skips, copied atomic.Int64 // gaps that Restored has left, and how many of them the fetcher is done with
	dropped       atomic.Bool  // unwritten segments were dropped, and the writer has not reported it

	mu       sync.Mutex // never held during I/O or compression
	segments []*segment // immutable, sorted by to
	tail     segment    // only its last block changes, by appending
	events   int        // in that block
	last     counter.Event
	doomed   []string // files of expired segments, which the writer deletes
}

// unwrittenBytesMax limits the segments that wait for a failing disk. The oldest are dropped.
const unwrittenBytesMax = 64 << 20

// Open lists the files of a history. Read and Seek need Start. Errors of the disk are only logged.
func Open(config Config) (*History, error) {
	h := &History{config: config, syncs: make(chan func())}
	h.links, _ = config.Files.(linker)
	h.config.Files = timedFiles{config.Files, new(stall.Guard)}
	h.deadlines = config.Deadlines
	h.life, h.end = context.WithCancel(context.Background())
	var encoderErr, decoderErr error
	h.encoder, encoderErr = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(blockBytesMax), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderCRC(false))
	h.decoder, decoderErr = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(decodedBytesMax))
	if err := errors.Join(encoderErr, decoderErr, h.registerMetrics()); err != nil {
		return nil, err
	}
	sizes, err := config.Files.List()
	h.report(problemDisk, "cannot list the history files; check the disk", err)
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		s := &segment{size: sizes[name], file: name}
		_, err := fmt.Sscanf(name, nameFormat, &s.from[revision], &s.to[revision], &s.from[timeMs], &s.to[timeMs], new(string))
		if err == nil && s.name(config.ClusterID) == name {
			h.add(s)
		} else { // unfinished, or of another cluster
			h.report(problemDisk, "cannot delete a history file; check the disk", config.Files.Remove(name))
		}
	}
	h.beginTail(mark{})
	h.metrics.fetching.Set(1)
	return h, nil
}

// Start starts the writer and the fetcher. The caller must call Close.
func (h *History) Start(cluster Cluster) {
	h.cluster = cluster
	h.running.Go(h.write)
	h.running.Go(h.fetch)
}

// Close writes the tail, and ends the goroutines. It waits for the disk no longer than Sync.
func (h *History) Close(ctx context.Context) {
	ctx, ended := context.WithTimeout(ctx, syncTimeout)
	h.Sync(ctx)
	h.end()
	go func() { h.running.Wait(); ended() }()
	<-ctx.Done()
}

// Publish implements fsm.Publisher. It skips revisions that are already stored.
func (h *History) Publish(at uint64, events []counter.Event) {
	end := mark{at, uint64(h.config.LogTimeMs())}
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &h.tail
	full := t.blocks != nil && (h.events >= blockEventsMax || len(t.blocks[len(t.blocks)-1].events) >= blockBytesMax)
	old := t.blocks != nil && int64(end[timeMs]-t.from[timeMs]) > h.sealInterval().Milliseconds()
	if old || full && (len(t.blocks) == segmentBlocksMax || t.size >= min(segmentBytesMax, h.config.BytesMax/8)) {
		h.beginTail(t.to)
	}
	if at <= t.to[revision] || end[timeMs] == 0 { // before the first command there is no time, and no event
		return
	}
	if t.from == (mark{}) {
		t.from[timeMs] = end[timeMs] // the log begins at this time
	}
	if t.blocks == nil || full {
		t.blocks, h.events, h.last = append(t.blocks, block{}), 0, counter.Event{}
	}
	b, before := &t.blocks[len(t.blocks)-1], &h.last
	t.size -= int64(len(b.events))
	for i := range events {
		b.events, before = packed.Append(b.events, &events[i], before), &events[i]
	}
	t.size += int64(len(b.events))
	t.to, b.end, h.events, h.last = end, end, h.events+len(events), *before
}

// Restored implements fsm.Publisher. A snapshot beyond the end of the history leaves a gap.
func (h *History) Restored(at uint64) {
	end := mark{at, uint64(h.config.LogTimeMs())}
	h.mu.Lock()
	defer h.mu.Unlock()
	if at > h.tail.to[revision] {
		h.beginTail(end)
		h.skips.Add(1)
		h.metrics.fetching.Set(1)
	}
}

// beginTail seals the tail, and begins a new one at the first mark from start on that no segment
// covers. The caller holds mu, as for the methods below.
func (h *History) beginTail(start mark) {
	if h.tail.blocks != nil {
		h.add(new(h.tail))
	}
	unwritten := int64(0)
	for _, s := range slices.Backward(h.segments) {
		if s.file == "" {
			if unwritten += s.size; unwritten > unwrittenBytesMax {
				h.drop(s)
				h.dropped.Store(true)
			}
		}
	}
	h.tail, h.last = segment{}, counter.Event{}
	for s := h.find(revision, start[revision]); s.covers(revision, start[revision]); s = h.find(revision, start[revision]) {
		start = s.to
	}
	h.tail = segment{from: start, to: start}
}

func (h *History) add(s *segment) {
	h.segments = slices.Insert(h.segments, h.firstAfter(revision, s.to[revision]), s)
}

// drop removes a segment from the list, if it is there.
func (h *History) drop(s *segment) {
	h.segments = slices.DeleteFunc(h.segments, func(other *segment) bool { return other == s })
}

// firstAfter returns the index of the first segment that ends after position.
func (h *History) firstAfter(a axis, position uint64) int {
	return sort.Search(len(h.segments), func(i int) bool { return h.segments[i].to[a] > position })
}

// find returns a segment that covers position, or else the newest older one, or nil. For the tail
// it returns a copy.
func (h *History) find(a axis, position uint64) *segment {
	at := h.firstAfter(a, position)
	for _, s := range h.segments[at:] {
		if s.covers(a, position) {
			return s
		}
	}
	if t := h.tail; t.blocks != nil && (t.from[a] <= position || t.from[revision] == 0) {
		t.blocks = slices.Clone(t.blocks)
		return &t
	}
	if at == 0 {
		return nil
	}
	return h.segments[at-1]
}

// covers reports whether s, which may be nil, has the events that directly follow position.
func (s *segment) covers(a axis, position uint64) bool {
	return s != nil && position < s.to[a] && (s.from[a] <= position || s.from[revision] == 0)
}

// A gap is a range before the tail that no segment covers.
type gap struct {
	from, to   mark  // from is zero before the oldest segment
	newerBytes int64 // of the segments after the gap
}

// gaps returns the gaps, newest first. The last one is the range before the oldest segment, which
// can be empty. gaps locks mu.
func (h *History) gaps() (found []gap) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := gap{to: h.tail.from}
	for _, s := range slices.Backward(h.segments) {
		if s.to[revision] < next.to[revision] {
			found = append(found, gap{s.to, next.to, next.newerBytes})
		}
		if next.newerBytes += s.size; s.from[revision] < next.to[revision] {
			next.to = s.from
		}
	}
	return append(found, next)
}

// oldest returns the gap before the oldest segment. It has the beginning and the size of the history.
func (h *History) oldest() gap {
	gaps := h.gaps()
	return gaps[len(gaps)-1]
}

// expired reports whether the events up to a mark are older than the retention.
func (h *History) expired(m mark) bool { return int64(m[timeMs]) < h.cutoffMs() }

// cutoffMs returns the log time before which events have expired.
func (h *History) cutoffMs() int64 { return h.cluster.AgeTime().Add(-h.config.Retention).UnixMilli() }
