package counter

import (
	"math/big"
	"strings"
)

// Limits of rankings. The state machine depends on RankingsMax, so changing it requires a new
// cluster level.
const (
	// RankingsMax is how many rankings of groups a cluster can have.
	RankingsMax = 64
	// RankEntriesMax is the most entries in a page of a ranking.
	RankEntriesMax = 1000
)

// Ranking declares a ranking of the groups whose IDs begin with Prefix, by their counter Key.
//
// A prefix that ends with * and a separator, such as "comment:*:", ranks each parent separately. The
// parent of a group is its ID up to the first separator after "comment:", such as "comment:42:". A
// group without that separator is not ranked. RankQuery.Prefix says which parent to read.
type Ranking struct {
	Name   string
	Prefix string
	Key    string
}

// Split returns the text with which the IDs of all ranked groups begin, and the separator with which
// each parent ends. The separator is 0 if the ranking has no parents.
func (r *Ranking) Split() (base string, separator byte) {
	if base, rest, _ := strings.Cut(r.Prefix, "*"); len(rest) == 1 && IsSeparator(rest[0]) {
		return base, rest[0]
	}
	return r.Prefix, 0
}

// IsSeparator reports whether a parent can end with c, which is true of the space and of all ASCII
// punctuation except *.
func IsSeparator(c byte) bool {
	isAlphanumeric := '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
	return ' ' <= c && c <= '~' && c != '*' && !isAlphanumeric
}

// Check returns an error if the ranking cannot be declared.
func (r *Ranking) Check() *Error {
	if err := CheckRankingName(r.Name); err != nil {
		return err
	}
	if !isName(r.Prefix) {
		return Errorf(InvalidRequest, "the prefix must be at most %d bytes of UTF-8 without control characters", GroupBytesMax).WithParam("prefix")
	}
	if err := CheckPrefix(r.Prefix); err != nil {
		return err
	}
	if _, separator := r.Split(); separator == 0 && strings.Contains(r.Prefix, "*") {
		return Errorf(InvalidRequest, "the prefix %s has a * in the wrong place; to rank each parent separately, end the prefix with its only * and one separator, as in comment:*:", quote(r.Prefix)).WithParam("prefix")
	}
	if err := CheckKey(r.Key); err != nil {
		return err.WithParam("key")
	}
	return nil
}

// CheckRankingName returns an error if name cannot name a ranking. The rules are those of group IDs.
func CheckRankingName(name string) *Error {
	if name == "" || name == "." || name == ".." || !isName(name) {
		return Errorf(InvalidRequest, "the name of a ranking must be 1 to %d bytes of UTF-8 without control characters, and neither \".\" nor \"..\"", GroupBytesMax).WithParam("name")
	}
	return nil
}

// CheckParent returns an error if no ranking can have this parent.
func CheckParent(prefix string) *Error {
	if prefix == "" || !isName(prefix) {
		return Errorf(InvalidRequest, "the prefix must be 1 to %d bytes of UTF-8 without control characters; name one parent, such as comment:42:", GroupBytesMax).WithParam("prefix")
	}
	return nil
}

func isName(text string) bool { return len(text) <= GroupBytesMax && isText(text) }

// RankingStatus is a ranking as one node has it.
type RankingStatus struct {
	Ranking
	// Ready is false while the node builds the ranking. Count is then incomplete.
	Ready bool
	Count int
}

// RankQuery selects a page of a ranking of groups, or of the contributors of a counter. The zero
// value with a Limit selects the top.
type RankQuery struct {
	// Limit is the most entries in the page, from 1 to RankEntriesMax.
	Limit int
	// Ascending puts the smallest value first.
	Ascending bool
	// Around is the group or user in the middle of the page. If it is not ranked, the page is empty.
	Around string
	// After is the Cursor of the previous page.
	After string
	// Prefix is the parent to read, such as "comment:42:". A [Ranking] with parents requires it, and
	// all other rankings refuse it.
	Prefix string
}

// rankCursorBytesMin is the size of the value with which each cursor begins.
const rankCursorBytesMin = 8

// Check returns an error if the query is not valid.
func (q *RankQuery) Check() *Error {
	switch {
	case q.Limit < 1 || q.Limit > RankEntriesMax:
		return Errorf(InvalidRequest, "the limit must be between 1 and %d", RankEntriesMax).WithParam("limit")
	case q.Around != "" && q.After != "":
		return Errorf(InvalidRequest, "a page begins either around an entry or after a cursor; send only one of them").WithParam("around")
	case q.After != "" && len(q.After) < rankCursorBytesMin:
		return Errorf(InvalidRequest, "the cursor is not one of a ranking; send that of the previous page").WithParam("cursor")
	}
	return nil
}

// RankEntry is a group or a user in a ranking.
type RankEntry struct {
	ID    string
	Value int64
	// Rank is 1 plus the number of entries with a better value. So equal values share a rank.
	Rank int
}

// RankPage is a part of a ranking at one revision. Among equal values, the entry that reached its
// value at the earlier revision comes first, and within a revision the smaller Tiebreak, then the
// smaller ID.
type RankPage struct {
	Revision uint64
	Count    int // entries in the whole ranking, or in the parent
	Entries  []RankEntry
	More     bool   // there are entries after these
	Cursor   string // where the next page begins, if More is set; any bytes
	Quota    *Quota // see Reading.Quota

	// Only for a ranking of groups: its declaration, and the sum of all values. The page of a parent
	// has that parent as its prefix, and its Sum is nil.
	Ranking Ranking
	Sum     *big.Int
}
