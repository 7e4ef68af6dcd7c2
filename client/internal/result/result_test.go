package result

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
)

// everything has each field of a result.
const everything = `{"group":"g","revision":7,"modRevision":5,"counters":{"b":1,"\u00e4":-9223372036854775808},` +
	`"contributions":{"a":{"value":1,"counter":2,"contributors":3,"expires":"2030-01-01T00:00:00.5Z"}},"applied":{"a":1},` +
	`"expires":{"a":"2030-01-01T01:00:00+01:00"},"deleted":["a"],"deletedCount":0,"endedHolds":2,"changed":true,` +
	`"name":"top","prefix":"p","key":"k","count":2,"sum":18446744073709551616,"next":"c","version":"v",` +
	`"entries":[{"group":"g","value":2,"rank":1},{"user":"ann","value":1,"rank":2}],` +
	`"error":{"code":"overloaded"},"retryAfter":3,"replayed":true,"busy":true,"unknown":[{"a":1}],"results":[{"revision":1}]}`

// malformed are JSON values, but not results.
var malformed = []string{
	`1`, `[]`, `null`, `{"count":21000000000000000000}`, `{"count":1.0}`, `{"count":1e2}`, `{"count":"1"}`, `{"revision":-1}`,
	`{"retryAfter":4294967296}`, `{"count":1,"\u0063ount":1}`, `{"counters":{"a":1,"a":1}}`, `{"counters":{"a":null}}`,
	`{"counters":[{"a":1}]}`, `{"unknown":{"a":1,"a":1}}`, `{"entries":[[1],{}]}`, `{"sum":1.5}`, `{"group":{"a":[]}}`,
	`{"expires":{"a":"tomorrow"}}`, `{"busy":1}`, `{"results":7}`,
}

var notJSON = []string{
	``, `{"count":01}`, "{\"group\":\"\xff\"}", `{"group":"\ud800"}`, `{}x`, `{}{}`, `{},`, "{}\f", `{"results":[{},]}`, `{"results":[{}}`, `{"results"`, `{1:2}`,
}

func TestOnlyResultsAreAccepted(t *testing.T) {
	for _, body := range slices.Concat(malformed, notJSON) {
		if r, err := Decode([]byte(body), 0); err == nil {
			t.Errorf("%q is taken as %+v", body, r)
		}
	}
}

func TestMalformedResultLeavesTheOthersIntact(t *testing.T) {
	want, err := Decode([]byte(everything), 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range malformed {
		all, err := Decode(fmt.Appendf(nil, `{"results":[%s,%s,%[1]s]}`, everything, bad), 3)
		if err != nil || len(all.Results) != 3 || all.Results[1].Err == nil {
			t.Fatalf("%s: got %+v, %v", bad, all, err)
		}
		if !reflect.DeepEqual(all.Results[0], *want) || !reflect.DeepEqual(all.Results[2], *want) {
			t.Errorf("%s has changed the other results: %+v", bad, all.Results)
		}
	}
}

func TestCloneSharesNothingThatCallersGet(t *testing.T) {
	r, _ := Decode([]byte(everything), 0)
	want, _ := Decode([]byte(everything), 0)
	own := r.Clone()
	if !reflect.DeepEqual(own, want) {
		t.Errorf("got %+v, want %+v", own, want)
	}
	clear(own.Counters)
	clear(own.Contributions)
	clear(own.Applied)
	clear(own.Expires)
	clear(own.Deleted)
	clear(own.Entries)
	clear(own.Results)
	own.Sum.SetInt64(1)
	if !reflect.DeepEqual(r, want) {
		t.Errorf("the original is now %+v", r)
	}
}

// FuzzResult compares Decode with the standard decoder.
func FuzzResult(f *testing.F) {
	for _, seed := range slices.Concat([]string{everything, `{"results":[{"results":[{"results":[1]}]}],"count":null}`}, malformed, notJSON) {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got, err := Decode(bytes.Clone(body), 1)
		err = cmp.Or(err, firstError(got))
		want, standardErr := decodeStandard(body, 0)
		switch {
		case err == nil && standardErr != nil:
			t.Fatalf("the standard decoder refuses it: %v", standardErr)
		case err == nil:
			sortByKey(got)
			if !reflect.DeepEqual(*got, want) {
				t.Fatalf("got\n%+v, want\n%+v", *got, want)
			}
		// The standard decoder takes null for any zero value, and has no limit on fields.
		case standardErr == nil && !bytes.Contains(body, []byte("null")) && bytes.Count(body, []byte(":")) <= fieldsMax:
			t.Fatalf("the standard decoder accepts it: %v", err)
		}
	})
}

func TestObjectsHaveALimit(t *testing.T) {
	body := `{"0":0`
	for i := 1; i < fieldsMax; i++ {
		body += fmt.Sprintf(`,"%d":0`, i)
	}
	_, atLimit := Decode([]byte(body+"}"), 0)
	if _, above := Decode([]byte(body+`,"more":0}`), 0); atLimit != nil || above == nil {
		t.Errorf("got %v at the limit, and %v above it", atLimit, above)
	}
}

func firstError(r *Result) error {
	err := r.Err
	for i := range r.Results {
		err = cmp.Or(err, firstError(&r.Results[i]))
	}
	return err
}

func sortByKey(r *Result) {
	slices.SortFunc(r.Counters, func(a, b counter.Counter) int { return strings.Compare(a.Key, b.Key) })
	slices.SortFunc(r.Contributions, func(a, b counter.Contribution) int { return strings.Compare(a.Key, b.Key) })
	for i := range r.Results {
		sortByKey(&r.Results[i])
	}
}

// standard is a Result for the standard decoder.
type standard struct {
	Group         string           `json:"group"`
	Revision      *uint64          `json:"revision"`
	ModRevision   uint64           `json:"modRevision"`
	Counters      map[string]int64 `json:"counters"`
	Contributions map[string]struct {
		Value        int64      `json:"value"`
		Counter      int64      `json:"counter"`
		Contributors int        `json:"contributors"`
		Expires      *time.Time `json:"expires"`
	} `json:"contributions"`
	Applied      map[string]int64     `json:"applied"`
	Expires      map[string]time.Time `json:"expires"`
	Deleted      []string             `json:"deleted"`
	DeletedCount *int                 `json:"deletedCount"`
	EndedHolds   *int                 `json:"endedHolds"`
	Changed      bool                 `json:"changed"`
	Name         string               `json:"name"`
	Prefix       string               `json:"prefix"`
	Key          string               `json:"key"`
	Count        int                  `json:"count"`
	Sum          *big.Int             `json:"sum"`
	Entries      []struct {
		Group string `json:"group"`
		User  string `json:"user"`
		Value int64  `json:"value"`
		Rank  int    `json:"rank"`
	} `json:"entries"`
	Next       string          `json:"next"`
	Version    string          `json:"version"`
	Problem    *jsontext.Value `json:"error"`
	RetryAfter uint32          `json:"retryAfter"`
	Replayed   bool            `json:"replayed"`
	Busy       bool            `json:"busy"`
	Results    *jsontext.Value `json:"results"`
}

func decodeStandard(body []byte, depth int) (Result, error) {
	var s standard
	if err := json.Unmarshal(body, &s); err != nil {
		return Result{}, err
	}
	r := s.result()
	if s.Results == nil || depth == depthMax {
		return r, nil
	}
	var texts []jsontext.Value
	if err := json.Unmarshal(*s.Results, &texts); err != nil {
		return r, err
	}
	r.Results = []Result{}
	for _, text := range texts {
		element, err := decodeStandard(text, depth+1)
		if err != nil {
			return r, err
		}
		r.Results = append(r.Results, element)
	}
	return r, nil
}

func (s *standard) result() Result {
	r := Result{
		Group: s.Group, ModRevision: s.ModRevision, Deleted: s.Deleted, DeletedCount: s.DeletedCount, EndedHolds: s.EndedHolds,
		Changed: s.Changed, Ranking: counter.Ranking{Name: s.Name, Prefix: s.Prefix, Key: s.Key}, Count: s.Count, Sum: s.Sum,
		Next: s.Next, Version: s.Version, RetryAfter: s.RetryAfter, Replayed: s.Replayed, Busy: s.Busy,
	}
	if s.Revision != nil {
		r.Revision, r.HasRevision = *s.Revision, true
	}
	if s.Problem != nil {
		r.Problem = *s.Problem
	}
	if len(s.Applied) > 0 {
		r.Applied = s.Applied
	}
	if len(s.Expires) > 0 {
		r.Expires = map[string]int64{}
	}
	for key, at := range s.Expires {
		r.Expires[key] = at.UnixMilli()
	}
	if s.Counters != nil {
		r.Counters = []counter.Counter{}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Counters)) {
		r.Counters = append(r.Counters, counter.Counter{Key: key, Value: s.Counters[key]})
	}
	if s.Contributions != nil {
		r.Contributions = []counter.Contribution{}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Contributions)) {
		c := s.Contributions[key]
		decoded := counter.Contribution{Key: key, Value: c.Value, Counter: c.Counter, Contributors: c.Contributors}
		if c.Expires != nil {
			decoded.ExpiresMs = c.Expires.UnixMilli()
		}
		r.Contributions = append(r.Contributions, decoded)
	}
	if s.Entries != nil {
		r.Entries = []counter.RankEntry{}
	}
	for _, e := range s.Entries {
		r.Entries = append(r.Entries, counter.RankEntry{ID: cmp.Or(e.Group, e.User), Value: e.Value, Rank: e.Rank})
	}
	return r
}
