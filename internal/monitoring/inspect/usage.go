package inspect

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"
)

// Defaults and limits of a UsageQuery.
const (
	DefaultSeparators = ":/"
	SeparatorsMax     = 16
	DepthMax          = 16
	DefaultParts      = 20
	PartsMax          = 1000
)

// UsageQuery selects groups, and says how their IDs are divided into parts.
type UsageQuery struct {
	Prefix     string
	Separators string // see ValidSeparators
	Depth      int    // a part ends with this many separators after Prefix
	Limit      int    // how many of the largest parts are wanted
	After      string // the last ID of the previous page; "" for the first page
}

// ValidSeparators reports whether text has 1 to SeparatorsMax printable ASCII characters.
func ValidSeparators(text string) bool {
	return text != "" && len(text) <= SeparatorsMax && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// PartOf returns the part of an ID that begins with q.Prefix. An ID with too few separators is a part
// of its own. The IDs of a part are always adjacent in sorted order.
func (q *UsageQuery) PartOf(id []byte) []byte {
	end := len(q.Prefix)
	for range q.Depth {
		at := bytes.IndexAny(id[end:], q.Separators)
		if at < 0 {
			return id
		}
		end += at + 1
	}
	return id[:end]
}

// Size is what some groups contain.
type Size struct {
	Groups        int64 `json:"groups"`
	Counters      int64 `json:"counters"`
	Contributions int64 `json:"contributions"`
	Holds         int64 `json:"holds"`
	Bytes         int64 `json:"bytes"` // estimated as for --state-bytes-max
}

// Add adds other to s.
func (s *Size) Add(other Size) {
	s.Groups += other.Groups
	s.Counters += other.Counters
	s.Contributions += other.Contributions
	s.Holds += other.Holds
	s.Bytes += other.Bytes
}

// Part is the groups whose IDs have the same part.
type Part struct {
	Prefix string `json:"prefix"`
	Size
	Quota *Quota `json:"quota,omitempty"` // nil unless exactly this prefix has a quota
}

// State is the memory of the whole state, and of what belongs to no prefix.
type State struct {
	Bytes         int64 `json:"bytes"`
	BytesMax      int64 `json:"bytesMax"` // 0: no limit
	RankingsBytes int64 `json:"rankingsBytes"`
	IDs           IDs   `json:"deduplicationIds"`
}

// IDs describes the deduplication IDs. The times are zero if there are none.
type IDs struct {
	Count        int64     `json:"count"`
	Bytes        int64     `json:"bytes"`
	FirstExpires time.Time `json:"firstExpires,omitzero"`
	// HalfExpire and AllExpire are estimated from a sample.
	HalfExpire time.Time `json:"halfExpire,omitzero"`
	AllExpire  time.Time `json:"allExpire,omitzero"`
}

// Quota is the charge of a prefix that --prefix-bytes-max limits, and its limit.
type Quota struct {
	Prefix   string `json:"prefix"`
	Bytes    int64  `json:"bytes"`
	BytesMax int64  `json:"bytesMax"`
}

// Share returns how much of the quota is used. The prefix is full from 1 on.
func (q Quota) Share() float64 { return float64(q.Bytes) / float64(q.BytesMax) }

// UsagePage measures a range of groups.
type UsagePage struct {
	// Parts has the largest parts, sorted by prefix. It also has the first and the last part, because
	// they can continue on other pages.
	Parts []Part `json:"parts"`
	Total Size   `json:"total"` // includes the parts that are left out
	State State  `json:"state"`
	Next  string `json:"next,omitempty"` // where the next page begins; "" after the last page
	// Quotas has the nearly full prefixes that overlap the query's, the fullest first.
	Quotas []Quota `json:"quotas,omitempty"`
	// PrefixQuotas has the quotas that apply to all groups of the query, however full they are.
	PrefixQuotas []Quota `json:"prefixQuotas,omitempty"`
}

// Trim leaves only the parts that UsagePage.Parts describes.
func (p *UsagePage) Trim(limit int) {
	if last := len(p.Parts) - 1; last > limit+1 {
		inner := p.Parts[1:last]
		slices.SortFunc(inner, largestFirst)
		slices.SortFunc(inner[:limit], func(a, b Part) int { return strings.Compare(a.Prefix, b.Prefix) })
		p.Parts = append(p.Parts[:1+limit], p.Parts[last])
	}
}

// Extend adds the page that follows p.
func (p *UsagePage) Extend(next UsagePage, limit int) {
	if last := len(p.Parts) - 1; last >= 0 && len(next.Parts) > 0 && p.Parts[last].Prefix == next.Parts[0].Prefix {
		p.Parts[last].Add(next.Parts[0].Size)
		next.Parts = next.Parts[1:]
	}
	p.Parts = append(p.Parts, next.Parts...)
	p.Total.Add(next.Total)
	p.State, p.Next, p.Quotas, p.PrefixQuotas = next.State, next.Next, next.Quotas, next.PrefixQuotas
	if len(p.Parts) > 2*limit { // so that sorting is rare
		p.Trim(limit)
	}
}

// Largest returns up to limit parts, the largest first.
func (p *UsagePage) Largest(limit int) []Part {
	parts := append([]Part{}, p.Parts...)
	slices.SortFunc(parts, largestFirst)
	return parts[:min(limit, len(parts))]
}

func largestFirst(a, b Part) int {
	if order := cmp.Compare(b.Bytes, a.Bytes); order != 0 {
		return order
	}
	return strings.Compare(a.Prefix, b.Prefix)
}

// Without returns the size of the groups that are in none of the parts.
func (p *UsagePage) Without(parts []Part) Size {
	rest := p.Total
	for _, one := range parts {
		rest.Add(Size{-one.Groups, -one.Counters, -one.Contributions, -one.Holds, -one.Bytes})
	}
	return rest
}
