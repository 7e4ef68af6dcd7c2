package watching

import (
	"bytes"
	"net/http"
	"strings"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/httpapi/internal/encode"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/events/live"
	"tally/internal/state/query"
)

// Form says how the replies to a live query look.
type Form uint8

// The forms. All but the first are for one part.
const (
	WholeQuery Form = iota
	OneGroup
	OneRanking
)

// WantsLive reports whether a read asks for a long poll or a stream.
func (q *Query) WantsLive(r *http.Request) bool {
	return r.Method != http.MethodHead && (q.wait != nil || q.version != nil || decode.Prefers(r.Header, "text/event-stream"))
}

// SetVersion reads the version of the results that a long poll has. It is empty in the first poll.
func (q *Query) SetVersion(text string) *counter.Error {
	if text != "" && (len(text) != 16 || strings.Trim(text, "0123456789abcdef") != "") {
		return counter.Errorf(counter.InvalidRequest, "this is not a version; send \"version\" of an earlier reply unchanged")
	}
	q.version = &text
	return nil
}

// Live starts a live query. Its first values are linearizable unless stale is set.
func (c *Call) Live(form Form, parts []query.Part, stale bool) (Replier, *counter.Error) {
	s, credentials, stream := c.Server, c.R.Header, c.wantsStream()
	if stream && c.version != nil {
		return nil, counter.Errorf(counter.InvalidRequest, "a stream begins with the current values; leave version out").WithParam("version")
	}
	wait, err := c.waitingTime(stream)
	if err != nil {
		return nil, err
	}
	version := ""
	if c.version != nil {
		version = *c.version
	}
	resumed := version != "" && wait > 0
	admitted, quota, err := s.Service.Live(c.R.Context(), c.Caller, &service.LiveRequest{
		Parts: parts, Format: liveFormat(c.Quoted), Stale: stale, Single: form != WholeQuery, Resumed: resumed,
		Authenticate: func() (identity.Principal, error) { return s.Authenticate(credentials) },
	})
	if encode.SetQuota(c.W.Header(), quota); err != nil {
		return nil, err
	}
	source := newAwaitedResults(c.R.Context(), results{query: admitted, form: form})
	if resumed {
		// Only here can an error still become the status of the reply.
		if err := source.awaitValues(); err != nil {
			source.close()
			return nil, err
		}
	}
	source.all = version == "" || version != versionOf(admitted.Values)
	w := c.reply(source, stream, wait)
	if stream && c.Socket != nil {
		return &pushReply{reply: w, results: source.results, request: c.R, socket: c.Socket, release: c.Hijacked}, nil
	}
	return w, nil
}

func liveFormat(quoted bool) live.Format {
	format := live.Format{Encode: func(p *query.Part, r *query.Result) []byte {
		var scratch [512]byte // encode here and copy, so that the value has no spare capacity
		return bytes.Clone(encode.AppendResult(scratch[:0], p, r, quoted))
	}}
	if quoted {
		format.Name = 1
	}
	return format
}
