package workload

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"tally/jepsen-lite/history"
)

// appendCounters appends a JSON object that keeps the order of the list. The cluster applies
// counters in this order.
func appendCounters(out []byte, list []history.Counter) []byte {
	out = append(out, '{')
	for i, c := range list {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendText(out, c.Key)
		out = append(out, ':')
		out = strconv.AppendInt(out, c.Value, 10)
	}
	return append(out, '}')
}

func appendText(out []byte, text string) []byte {
	quoted, _ := json.Marshal(text) // cannot fail
	return append(out, quoted...)
}

func countersBody(p *history.Part) []byte {
	return append(appendOptions(appendCounters([]byte(`{"counters":`), p.Counters), p), '}')
}

func valueBody(p *history.Part) []byte {
	return append(appendOptions(strconv.AppendInt([]byte(`{"value":`), p.Counters[0].Value, 10), p), '}')
}

func appendKeys(out []byte, keys []string) []byte {
	list, _ := json.Marshal(keys) // cannot fail
	return append(out, list...)
}

// appendOptions appends the options of a part.
func appendOptions(out []byte, p *history.Part) []byte {
	if p.Min != nil {
		out = strconv.AppendInt(append(out, `,"min":`...), *p.Min, 10)
	}
	if p.Max != nil {
		out = strconv.AppendInt(append(out, `,"max":`...), *p.Max, 10)
	}
	if p.Clamp {
		out = append(out, `,"clamp":true`...)
	}
	switch {
	case p.IfNone:
		out = appendText(append(out, `,"ttlIfNone":`...), p.TTL)
	case p.TTL != "":
		out = appendText(append(out, `,"ttl":`...), p.TTL)
	}
	if p.Hold != "" {
		out = appendText(append(out, `,"hold":`...), p.Hold)
	}
	if p.ID != "" {
		out = appendText(append(out, `,"id":`...), p.ID)
	}
	if p.Keep != "" {
		out = appendText(append(out, `,"keep":`...), p.Keep)
	}
	if p.Existing {
		out = append(out, `,"existing":true`...)
	}
	if p.Exclusive != nil {
		out = appendKeys(append(out, `,"exclusive":`...), p.Exclusive)
	}
	return out
}

func batchBody(parts []history.Part) []byte {
	out := []byte(`{"operations":[`)
	for i := range parts {
		p := &parts[i]
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"op":`...)
		out = appendText(out, string(p.Kind))
		out = append(out, `,"group":`...)
		out = appendText(out, p.Group)
		if p.Contributor != "" {
			out = appendText(append(out, `,"user":`...), p.Contributor)
		}
		if p.IfRevision != nil {
			out = strconv.AppendUint(append(out, `,"modRevision":`...), *p.IfRevision, 10)
		}
		switch {
		case p.All:
			out = append(out, `,"all":true`...)
		case len(p.Keys) > 0:
			out = appendKeys(append(out, `,"keys":`...), p.Keys)
		case len(p.Counters) > 0:
			out = appendCounters(append(out, `,"counters":`...), p.Counters)
		}
		out = append(appendOptions(out, p), '}')
	}
	return append(out, "]}"...)
}

// content is the body of a reply: the result of a change, a read, or an error.
type content struct {
	Group        string               `json:"group"`
	Revision     uint64               `json:"revision"`
	ModRevision  uint64               `json:"modRevision"`
	Counters     map[string]int64     `json:"counters"`
	Applied      map[string]int64     `json:"applied"`
	Expires      map[string]time.Time `json:"expires"`
	Deleted      []string             `json:"deleted"`
	DeletedCount int                  `json:"deletedCount"`
	EndedHolds   int                  `json:"endedHolds"`
	Changed      bool                 `json:"changed"`
	Results      []content            `json:"results"`
	Key          string               `json:"key"` // of an error, with Value
	Value        int64                `json:"value"`
	Code         string               `json:"code"`
	Definite     bool                 `json:"definite"`
	Detail       string               `json:"detail"`

	Contributions map[string]contributionContent `json:"contributions"`
	page          *history.Page
}

// decode decodes the body of a reply to op.
func (c *content) decode(status int, body []byte, op *history.Op) error {
	switch {
	case status < 300 && op.Kind.Contributes():
		return decodeContribution(body, c)
	case status < 300 && op.Parts[0].Rank != nil:
		return decodePage(body, c)
	case status < 300 && op.Kind == history.Read && op.Parts[0].Hold != "":
		return decodeHold(body, c)
	case status >= 300:
		return decodeProblem(body, c)
	}
	return json.Unmarshal(body, c)
}

// decodeProblem decodes an error, whose "expires" is a single time.
func decodeProblem(body []byte, c *content) error {
	var problem struct {
		Revision uint64    `json:"revision"`
		Key      string    `json:"key"`
		Value    int64     `json:"value"`
		Expires  time.Time `json:"expires"`
		Code     string    `json:"code"`
		Definite bool      `json:"definite"`
		Detail   string    `json:"detail"`
	}
	err := json.Unmarshal(body, &problem)
	*c = content{Revision: problem.Revision, Key: problem.Key, Value: problem.Value, Code: problem.Code, Definite: problem.Definite, Detail: problem.Detail}
	if !problem.Expires.IsZero() {
		c.Expires = map[string]time.Time{c.Key: problem.Expires}
	}
	return err
}

// readReply decodes a reply. It returns an error if the reply is malformed.
func readReply(response *http.Response, body []byte, op *history.Op) (history.Reply, error) {
	var c content
	if err := c.decode(response.StatusCode, body, op); err != nil {
		return history.Reply{}, fmt.Errorf("status %d with a body that cannot be decoded: %w", response.StatusCode, err)
	}
	reply := history.Reply{
		Status:      response.StatusCode,
		Revision:    c.Revision,
		ModRevision: c.ModRevision,
		Replayed:    response.Header.Get("Idempotent-Replayed") == "true",
	}
	if response.StatusCode >= 300 {
		if c.Code == "" {
			return reply, fmt.Errorf("status %d without a code", response.StatusCode)
		}
		reply.Code, reply.Definite, reply.Error = c.Code, c.Definite, c.Detail
		if c.Key != "" || c.Code == "condition_failed" {
			reply.Outcomes = []history.Outcome{{Counters: []history.Counter{{Key: c.Key, Value: c.Value}}}}
		}
		for key, at := range c.Expires {
			reply.Outcomes[0].Expires = []history.Counter{{Key: key, Value: at.UnixMilli()}}
		}
		return reply, nil
	}
	results := []content{c}
	if op.Kind == history.Batch {
		results = c.Results
	}
	if len(results) != len(op.Parts) || c.Revision == 0 {
		return reply, fmt.Errorf("%d results for %d operations, revision %d", len(results), len(op.Parts), c.Revision)
	}
	for i := range results {
		reply.Outcomes = append(reply.Outcomes, outcome(&results[i], &op.Parts[i]))
	}
	return reply, nil
}

// outcome returns the result of one part.
func outcome(c *content, part *history.Part) history.Outcome {
	expires := map[string]int64{}
	for key, at := range c.Expires {
		expires[key] = at.UnixMilli()
	}
	return history.Outcome{
		Group: c.Group, Deleted: c.Deleted, DeletedCount: c.DeletedCount, EndedHolds: c.EndedHolds, Changed: c.Changed,
		Counters: inOrder(part, c.Counters), Applied: inOrder(part, c.Applied), Expires: inOrder(part, expires),
		Contributions: contributionsOf(c.Contributions), Page: c.page,
	}
}

// inOrder lists the numbers in the order of the request's keys, because JSON objects are unordered.
// Unexpected keys come last.
func inOrder(part *history.Part, numbers map[string]int64) []history.Counter {
	var list []history.Counter
	for _, sent := range part.Counters {
		if number, found := numbers[sent.Key]; found {
			list = append(list, history.Counter{Key: sent.Key, Value: number})
			delete(numbers, sent.Key)
		}
	}
	sent := len(list)
	for key, number := range numbers {
		list = append(list, history.Counter{Key: key, Value: number})
	}
	history.SortCounters(list[sent:])
	return list
}
