// Package query describes queries: many reads, which are answered at one revision.
package query

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// Limits of a query. They bound how long it holds the lock of the state machine.
const (
	PartsMax     = 1000
	UserPartsMax = 100 // for a caller with a rate limit
	// EntriesMax limits the entries of rankings that all parts together ask for.
	EntriesMax = 2000
)

// DefaultLimit is the default size of a page of a ranking.
const DefaultLimit = 10

// Kind says what a part reads.
type Kind uint8

// The kinds of parts, with the fields that they use.
const (
	Counters     Kind = iota // Group, Keys, User
	Contributors             // Group, Key, and Page or Names
	Ranking                  // Ranking, Page.Prefix, and the rest of Page or Names
	Presence                 // Group, Key, User, TTL; it reads nothing
	Hold                     // Group, Hold
)

// Part is one read of a query.
type Part struct {
	Kind                      Kind
	Group, Key, Ranking, Hold string
	// Keys are the counters to read, nil for all.
	Keys []string
	// User is the user whose contributions are read or kept alive, "" for none.
	User string
	Page counter.RankQuery
	// Names, unless nil, selects these entries of a ranking instead of a page. They are distinct.
	Names []string
	TTL   counter.Expiry
	// Exclusive is not read, but repeated in the result: the answers of the poll to which the part's one
	// key belongs. A page needs them to show a changed vote before the node has responded.
	Exclusive []string
}

// Entries returns how many entries of a ranking the part asks for.
func (p *Part) Entries() int {
	if p.Names != nil {
		return len(p.Names)
	}
	return p.Page.Limit
}

// Personal reports whether the part is about particular users or groups, so that few viewers share
// it. user is the one contributor that it is about, or "".
func (p *Part) Personal() (personal bool, user string) {
	switch {
	case p.Kind == Contributors && len(p.Names) == 1:
		user = p.Names[0]
	case p.Kind == Contributors:
		user = p.Page.Around
	case p.Kind == Counters:
		user = p.User
	}
	return user != "" || p.Names != nil || p.Page.Around != "", user
}

// AppendID appends bytes that are equal only for parts that read the same.
func (p *Part) AppendID(id []byte) []byte {
	id = append(id, byte(p.Kind), 0)
	if p.Page.Ascending {
		id[len(id)-1] = 1
	}
	id = binary.AppendVarint(binary.AppendVarint(id, int64(p.Page.Limit)), p.TTL.Ms)
	for _, list := range [][]string{{p.Group, p.Key, p.Ranking, p.User, p.Page.Around, p.Page.Prefix}, p.Keys, p.Names, p.Exclusive} {
		id = binary.AppendUvarint(id, uint64(len(list)))
		for _, text := range list {
			id = wire.AppendText(id, text)
		}
	}
	if p.Kind == Hold {
		id = wire.AppendText(id, p.Hold)
	}
	return id
}

// Result is the answer to a part: Err, or else the field for its kind. With
// counter.RankingNotReady, Page has the declaration, so that permissions can be checked.
type Result struct {
	Reading counter.Reading
	Page    counter.RankPage
	Hold    *counter.HoldPage
	Err     *counter.Error
}

// Version returns a hash of what a live query shows of the result, without its revisions. It is the
// same on every node.
func (r *Result) Version(p *Part) uint64 {
	personal, _ := p.Personal()
	data := wire.AppendText(wire.AppendText(make([]byte, 0, 256), r.Page.Ranking.Prefix), r.Page.Ranking.Key)
	if r.Err != nil {
		data = append(data, r.Err.Code...)
	}
	data = binary.AppendUvarint(data, uint64(r.Page.Count))
	for _, e := range r.Page.Entries {
		if data = binary.AppendVarint(wire.AppendText(data, e.ID), e.Value); personal {
			data = binary.AppendVarint(data, int64(e.Rank)) // at the top, it follows from the values
		}
	}
	if r.Page.Sum != nil {
		data = r.Page.Sum.Append(append(data, 0), 10)
	}
	for _, c := range r.Reading.Counters {
		data = binary.AppendVarint(binary.AppendVarint(wire.AppendText(data, c.Key), c.Value), r.Reading.Expires[c.Key])
	}
	for _, c := range r.Reading.Contributions {
		data = binary.AppendVarint(binary.AppendVarint(data, c.Value), int64(c.Contributors))
	}
	if r.Hold != nil {
		for _, h := range r.Hold.Holds {
			data = binary.AppendVarint(binary.AppendVarint(wire.AppendText(data, h.Key), h.Amount), h.ExpiresMs)
		}
	}
	return xxhash.Sum64(data)
}

// Reply is the answer to a query.
type Reply struct {
	Revision uint64
	Results  []Result       // one for each part
	Quota    *counter.Quota // see counter.Reading.Quota
}

// Stamps has a number for each ranking of groups, which changes whenever its entries do. The number
// of the name "" changes when any ranking is declared or deleted.
type Stamps map[string]uint64
