package sorted

import "slices"

// Builder makes a map from entries that are added in order, which is much faster than Put.
type Builder struct {
	writer pageWriter
	pages  []page
}

// NewBuilder returns a builder without entries.
func NewBuilder(options Options) *Builder { return &Builder{writer: pageWriter{Options: options}} }

// Add adds an entry whose key is greater than all others.
func (b *Builder) Add(key, value []byte) {
	b.writer.add(key, value)
	if b.writer.count >= pageEntriesMax*3/4 || len(b.writer.data) >= b.writer.bytesMax()*3/4 { // leaves room for Put
		b.flush()
	}
}

func (b *Builder) flush() {
	if b.writer.count > 0 {
		b.pages = append(b.pages, b.writer.take(0))
	}
}

// Map returns the map, and empties the builder.
func (b *Builder) Map() Map {
	b.flush()
	m := Map{Options: b.writer.Options}
	for pages := range slices.Chunk(b.pages, chunkPagesMax*3/4) {
		m.chunks = append(m.chunks, newChunk(slices.Clone(pages), 0))
		m.add(m.chunks[len(m.chunks)-1].totals)
	}
	b.pages = b.pages[:0]
	return m
}
