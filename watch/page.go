package watch

import (
	"fmt"
	"sync"

	"tally/counter"
	"tally/internal/query"
)

// Page is the result of one read of a feed. All followers share it, so nothing may change it.
//
// Deprecated: the node watches rankings with live queries.
type Page struct {
	counter.RankPage
	// Err is why the ranking could not be read, or nil.
	Err *counter.Error
	// Version is a hash of the page without its revision. It is the same on every node.
	Version string

	plain, quoted encoding
}

type encoding struct {
	once  sync.Once
	bytes []byte
}

func newPage(ranks counter.RankPage, err *counter.Error) *Page {
	version := (&query.Result{Page: ranks, Err: err}).Version(new(query.Part))
	return &Page{RankPage: ranks, Err: err, Version: fmt.Sprintf("%016x", version)}
}

// Encoded returns the page for clients, with values as strings if quoted is set. Only the first
// follower that needs each form calls encode. The caller must not modify the result.
//
// Deprecated: the node watches rankings with live queries.
func (p *Page) Encoded(quoted bool, encode func() []byte) []byte {
	e := &p.plain
	if quoted {
		e = &p.quoted
	}
	e.once.Do(func() { e.bytes = encode() })
	return e.bytes
}
