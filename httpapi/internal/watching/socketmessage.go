package watching

import (
	"bytes"
	"encoding/json"
	"io"
	"net/url"
	"slices"
	"strconv"

	"github.com/gobwas/ws"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/httpapi/internal/encode"
	"tally/internal/access/service"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
)

// subscriptionIDMax is the largest integer that is exact in JavaScript.
const subscriptionIDMax = 1<<53 - 1

// clientMessage is a message from the client of a socket.
type clientMessage struct {
	kind            string // a key of clientFields
	id              int64  // 0 if there is none
	token, user     string
	body            []byte // JSON, as in the HTTP request
	stale, confirms bool
	once            bool

	// Only a request has these.
	method  string
	target  *url.URL
	headers []headerField // with the idempotency key
}

// clientFields has the fields of each type of message, beside "type". The first ones are required.
var clientFields = map[string]struct {
	required int
	names    []string
}{
	"auth":  {0, []string{"token", "user"}},
	"query": {2, []string{"id", "body", "consistency"}},
	"watch": {2, []string{"id", "body", "confirms", "once"}},
	"end":   {1, []string{"id"}},

	"request": {3, []string{"id", "method", "path", "idempotencyKey", "headers", "body"}},
}

// decodeClientMessage reads a message. With an error it returns the fields that precede the fault.
func decodeClientMessage(b *decode.Body) (m clientMessage, err *counter.Error) {
	var given []string
	text := b.Bytes()
	err = b.Object(func(name []byte) *counter.Error {
		field := string(name)
		if field != "type" {
			given = append(given, field)
		}
		return m.readField(b, field)
	})
	if err != nil {
		m.identifyRequest(text)
		return m, err
	}
	if m.kind == "" {
		return m, opjson.MissingField("type")
	}
	fields := clientFields[m.kind]
	for _, name := range given {
		if !slices.Contains(fields.names, name) {
			return m, counter.Errorf(counter.InvalidRequest, "the message %q takes no %q; its fields are %q", m.kind, name, fields.names).WithParam(name)
		}
	}
	for _, name := range fields.names[:fields.required] {
		if !slices.Contains(given, name) {
			return m, opjson.MissingField(name)
		}
	}
	return m, nil
}

// identifyRequest finds the type and the ID of a malformed request, even if they follow the fault.
func (m *clientMessage) identifyRequest(text []byte) {
	var head struct {
		Type string
		ID   int64
	}
	_ = json.Unmarshal(text, &head) // it reads the fields that it can
	if head.Type != "request" {
		return
	}
	m.kind = head.Type
	if 1 <= head.ID && head.ID <= subscriptionIDMax {
		m.id = head.ID
	}
}

func (m *clientMessage) readField(b *decode.Body, name string) (err *counter.Error) {
	switch name {
	case "type":
		m.kind, err = b.Text(name)
		if _, known := clientFields[m.kind]; err == nil && !known {
			err = counter.Errorf(counter.InvalidRequest, `%s is not a type of message; send "auth", "query", "watch", "end" or "request"`, hint.Shorten(m.kind)).WithParam(name)
		}
	case "id":
		id, err := b.Value(name)
		if err != nil || id < 1 || id > subscriptionIDMax {
			return counter.Errorf(counter.InvalidRequest, "the ID must be a number from 1 to %d", subscriptionIDMax).WithParam(name)
		}
		m.id = id
	case "token":
		m.token, err = readCredential(b, name)
	case "user":
		m.user, err = readCredential(b, name)
	case "body":
		m.body, err = b.Raw()
		m.body = bytes.Clone(m.body)
	case "method":
		m.method, err = b.Text(name)
	case "path":
		m.target, err = readTarget(b)
	case "idempotencyKey":
		err = m.readHeader(b, name, "Idempotency-Key")
	case "headers":
		err = m.readHeaders(b)
	case "confirms":
		m.confirms, err = b.Boolean(name)
	case "once":
		m.once, err = b.Boolean(name)
	case "consistency":
		var consistency string
		consistency, err = b.Text(name)
		if m.stale = consistency == "stale"; err == nil && !m.stale && consistency != "linearizable" {
			err = counter.Errorf(counter.InvalidRequest, `%s is neither "stale" nor "linearizable"`, hint.Shorten(consistency)).WithParam(name)
		}
	default:
		err = opjson.UnknownField([]byte(name), "type", "id", "body", "token", "user", "consistency", "confirms", "once",
			"method", "path", "idempotencyKey", "headers")
	}
	return err
}

// readCredential refuses an empty text, which would mean none, and one that no HTTP header could hold.
func readCredential(b *decode.Body, name string) (string, *counter.Error) {
	text, err := b.Text(name)
	if err == nil && (text == "" || len(text) > firstMessageBytesMax) {
		err = counter.Errorf(counter.InvalidRequest, "%q must have 1 to %d bytes; leave it out if there is none", name, firstMessageBytesMax).WithParam(name)
	}
	return text, err
}

// envelope is the framing of a subscription. The JSON has the position already.
//
//	{"type":"data","id":1,"data":{"changed":{"0":{...}}}}
type envelope struct{ id int64 }

func (e *envelope) begin(out []byte, h head) []byte {
	kind := "data"
	if h.event == progressEvent {
		kind = progressEvent
	}
	out = strconv.AppendInt(append(beginMessage(out, kind), `,"id":`...), e.id, 10)
	return append(out, `,"data":`...)
}

func (e *envelope) end(out []byte, start int) []byte { return endMessage(out, start) }

func (s *socket) appendReadyMessage(out []byte) []byte {
	start := len(out)
	out = opjson.AppendStringField(beginMessage(out, "ready"), "cluster", s.cluster)
	if s.server.SocketRequests {
		out = opjson.AppendNumberField(out, "requests", int64(requestsMax))
	}
	return endMessage(out, start)
}

func appendProgressMessage(out []byte) []byte {
	return endMessage(beginMessage(out, progressEvent), len(out))
}

// appendErrorMessage appends the end of a subscription, or of the socket if id is 0. The latter names
// the cluster, because another cluster's refusal of a token means nothing.
func (s *socket) appendErrorMessage(out []byte, id int64, err *counter.Error) []byte {
	start := len(out)
	if out = beginMessage(out, "error"); id != 0 {
		out = opjson.AppendNumberField(out, "id", id)
	} else {
		out = opjson.AppendStringField(out, "cluster", s.cluster)
	}
	if service.IsTemporary(err) {
		out = opjson.AppendNumberField(out, "retryAfter", encode.RetryAfterSeconds(err.RetryAfter))
	}
	out = encode.AppendProblem(append(out, `,"error":`...), err, true, false, s.caller.RequestID)
	return endMessage(out[:len(out)-len("\n")], start)
}

// beginMessage begins a frame, and a JSON object in it.
func beginMessage(out []byte, kind string) []byte {
	return append(append(append(beginFrame(out), `{"type":"`...), kind...), '"')
}

func endMessage(out []byte, start int) []byte { return endFrame(append(out, '}'), start, ws.OpText) }

func appendFrame(out []byte, op ws.OpCode, payload []byte) []byte {
	return endFrame(append(beginFrame(out), payload...), len(out), op)
}

// beginFrame leaves room for the header, whose size depends on that of the payload.
func beginFrame(out []byte) []byte { return append(out, make([]byte, ws.MaxHeaderSize)...) }

// endFrame writes the header of the frame that began at out[start], and moves the payload up to it.
func endFrame(out []byte, start int, op ws.OpCode) []byte {
	payload := out[start+ws.MaxHeaderSize:]
	header := ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}
	_ = ws.WriteHeaderBuffer(io.Discard, header, out[start:]) // it builds the header in the room, which is large enough
	return append(out[:start+ws.HeaderSize(header)], payload...)
}
