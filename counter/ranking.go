package counter

import "math/big"

// Limits of rankings. The state machine depends on RankingsMax, so changing it requires a new
// cluster level.
const (
	// RankingsMax is how many rankings of groups a cluster can have.
	RankingsMax = 64
	// RankEntriesMax is the most entries in a page of a ranking.
	RankEntriesMax = 1000
)

// Ranking declares a ranking of the groups whose IDs begin with Prefix, by their counter Key.
type Ranking struct {
	Name   string
	Prefix string
	Key    string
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
	Count    int // entries in the whole ranking
	Entries  []RankEntry
	More     bool   // there are entries after these
	Cursor   string // where the next page begins, if More is set; any bytes
	Quota    *Quota // see Reading.Quota

	// Only for a ranking of groups: its declaration, and the sum of all values.
	Ranking Ranking
	Sum     *big.Int
}
