package history

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"time"

	"tally/internal/monitoring/metric"
)

const (
	// fetchInterval is how often the fetcher asks for the gaps.
	fetchInterval = time.Second
	// A chunk is the part of a file in one answer. See nextChunkBytes.
	chunkBytesMin = 16 << 10
	chunkBytesMax = 256 << 10
)

// A question asks a member for the result of History.find, and optionally for a chunk of its file
// or for the block that follows the position. Questions and answers are JSON.
type question struct {
	Axis     axis   `json:"axis"`
	Position uint64 `json:"position"`
	Offset   *int64 `json:"offset,omitempty"`
	Block    bool   `json:"block,omitempty"`
	// Bytes is the size of the chunk; 0 means chunkBytesMax.
	Bytes uint32 `json:"bytes,omitempty"`
}

// An answer describes a segment. From and To are zero if there is none.
type answer struct {
	From  mark   `json:"from"`
	To    mark   `json:"to"`
	Size  int64  `json:"size"`
	Chunk []byte `json:"chunk,omitempty"`
	// End and Events are the block. End is zero if there is none.
	End    mark   `json:"end,omitzero"`
	Events []byte `json:"events,omitempty"`
	// Behind means that the member has not applied the log up to the position, and may get it later.
	Behind bool `json:"behind,omitempty"`
}

func (a *answer) segment() *segment { return &segment{from: a.From, to: a.To, size: a.Size} }

// Answer answers the question of another member. It leaves out a chunk or a block that it cannot read.
func (h *History) Answer(request []byte) []byte {
	var q question
	if json.Unmarshal(request, &q) != nil || q.Axis > timeMs || q.Offset != nil && (*q.Offset < 0 || *q.Offset > decodedBytesMax) {
		return []byte(`{}`)
	}
	h.mu.Lock()
	s, a := h.find(q.Axis, q.Position), answer{Behind: q.Position >= h.tail.to[q.Axis]}
	h.mu.Unlock()
	if s != nil {
		a.From, a.To, a.Size = s.from, s.to, s.size
	}
	if q.Block && s.covers(q.Axis, q.Position) {
		b := h.lendBlock(s, q.Axis, q.Position)
		a.End, a.Events = b.end, b.events
	}
	if s != nil && s.file != "" && q.Offset != nil {
		size := min(cmp.Or(q.Bytes, chunkBytesMax), chunkBytesMax)
		a.Chunk = h.readChunk(s, *q.Offset, int64(size))
	} else if s != nil && q.Offset != nil {
		h.Sync(h.life) // the member gets the file when it asks again
	}
	reply, _ := json.Marshal(a) // cannot fail
	return reply
}

// readChunk returns a chunk of a file, or nil. It checks the whole file, which perhaps no watcher ever
// reads. The member would otherwise download a corrupt file again and again.
func (h *History) readChunk(s *segment, offset, size int64) []byte {
	content, err := h.config.Files.Read(s.file, 0, s.size)
	if err != nil || s.verify(content) != nil {
		h.report(problemDisk, "cannot read a history file; check the disk", h.repair(s))
		return nil
	}
	return content[min(offset, s.size):min(offset+size, s.size)]
}

// lendBlock returns the block that follows position, which s covers. It is empty if it cannot be read.
func (h *History) lendBlock(s *segment, a axis, position uint64) block {
	b, err := h.readBlock(s, a, position)
	if err == nil {
		return b
	}
	if isLoss(err) {
		err = h.repair(s)
	}
	h.report(problemDisk, "cannot read a history file; check the disk", err)
	return block{}
}

// Copying reports whether this node has skipped a part of the log, and is still fetching its events.
// Unlike the metric, it does not wait for a member that is down, or for a disk that fails.
func (h *History) Copying() bool { return h.skips.Load() != h.copied.Load() }

// A fetchResult says how far fetchFrom has come.
type fetchResult int

const (
	fetchedAll  fetchResult = iota // that the member has and this node wants
	unreachable                    // the member has not answered
	interrupted                    // it has more
	unwritable                     // this node cannot store files
)

// fetch is the fetcher's goroutine.
func (h *History) fetch() {
	for rounds := time.Tick(fetchInterval); ; {
		select {
		case <-rounds:
		case <-h.life.Done():
			return
		}
		skips := h.skips.Load()
		ids, known := h.cluster.OtherMembers()
		results := map[fetchResult]int{}
		for _, id := range ids {
			results[h.fetchFrom(id)]++
		}
		h.metrics.fetching.Set(metric.OneIf(!known || results[fetchedAll] < len(ids)))
		if known && results[interrupted] == 0 && results[unreachable] < max(1, len(ids)) {
			h.copied.Store(skips)
		}
	}
}

// fetchFrom copies the files of a member that reach into gaps. It begins with the newest, and stops
// at one that the writer would soon delete.
func (h *History) fetchFrom(id string) fetchResult {
	result, silence := fetchedAll, unreachable
	for before := uint64(math.MaxUint64); ; silence = interrupted {
		gaps := h.gaps()
		at := slices.IndexFunc(gaps, func(g gap) bool { return g.from[revision] < min(before, g.to[revision]) })
		if at < 0 || h.expired(gaps[at].to) {
			return result
		}
		g := gaps[at]
		position := min(before, g.to[revision]) - 1
		a, err := h.ask(id, question{Position: position})
		switch {
		case err != nil:
			return silence
		case a.To[revision] <= g.from[revision] || a.From[revision] > position:
			before = g.from[revision]
		case h.expired(a.To) || g.newerBytes+a.Size > h.fetchRoom():
			return result
		default:
			s, content := h.download(id, position)
			if s == nil {
				result = interrupted
			} else if h.store(s, content) != nil {
				return unwritable // writing the older files would fail too
			}
			before = a.From[revision]
		}
	}
}

// download returns the file that a member has for a position, or nil if that fails.
func (h *History) download(id string, position uint64) (s *segment, content []byte) {
	h.metrics.fetching.Set(1)
	size := uint32(chunkBytesMin)
	for s == nil || int64(len(content)) < s.size {
		asked := time.Now()
		a, err := h.ask(id, question{Position: position, Offset: new(int64(len(content))), Bytes: size})
		if err != nil || len(a.Chunk) == 0 {
			return nil, nil
		}
		s, content = a.segment(), append(content, a.Chunk...)
		size = h.nextChunkBytes(size, time.Since(asked))
	}
	if s.verify(content) != nil {
		return nil, nil
	}
	return s, content
}

// nextChunkBytes adapts the size of chunks to the link, from the time that the last one took. A chunk
// must arrive long before its deadline, because forwarded changes and reads wait behind it.
func (h *History) nextChunkBytes(last uint32, took time.Duration) uint32 {
	wanted := h.deadlines.History() / 5
	switch {
	case took < wanted/2:
		return min(2*last, chunkBytesMax)
	case took > wanted:
		return max(last/2, chunkBytesMin)
	}
	return last
}
