package pipenet

import "time"

// queue has the bytes that one end wrote and the other has not read yet. It reuses its memory.
type queue struct {
	data     []byte
	segments []segment
	read     int // number of bytes of data that have been read
	passed   int // number of segments that have been read
}

// segment is one write, or the end of the stream.
type segment struct {
	due   time.Time
	bytes int // not read yet
	end   bool
}

// size returns the number of bytes that have not been read.
func (q *queue) size() int { return len(q.data) - q.read }

// first returns the next segment to read, or nil.
func (q *queue) first() *segment {
	if q.passed == len(q.segments) {
		return nil
	}
	return &q.segments[q.passed]
}

// add adds the bytes of one write.
func (q *queue) add(due time.Time, p []byte) {
	q.compact()
	q.data = append(q.data, p...)
	q.segments = append(q.segments, segment{due: due, bytes: len(p)})
}

func (q *queue) addEnd(due time.Time) { q.segments = append(q.segments, segment{due: due, end: true}) }

// take reads from the first segment. It must not be called at the end of the stream.
func (q *queue) take(p []byte) int {
	first := q.first()
	n := copy(p, q.data[q.read:q.read+first.bytes])
	q.read += n
	if first.bytes -= n; first.bytes == 0 {
		q.passed++
	}
	return n
}

// compact moves the unread bytes to the front if they are at most half of data.
func (q *queue) compact() {
	if 2*q.read < len(q.data) {
		return
	}
	q.data = q.data[:copy(q.data, q.data[q.read:])]
	q.segments = q.segments[:copy(q.segments, q.segments[q.passed:])]
	q.read, q.passed = 0, 0
}
