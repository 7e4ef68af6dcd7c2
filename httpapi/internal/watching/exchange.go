package watching

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
)

var (
	// requestHeaders are those that a message can set. The others could change its caller or address.
	requestHeaders = []string{"If-Match", "If-None-Match", "X-Request-Id", "X-Tally-Cluster", "X-Tally-Timeout"}
	// uninheritedHeaders describe one request, so those of the handshake do not apply to later ones.
	uninheritedHeaders = append([]string{"Accept", "Content-Encoding", "Idempotency-Key"}, requestHeaders...)
	// responseHeaders are those that a client reads. The others are for browsers, caches and proxies.
	responseHeaders = []string{
		"Content-Type", "Etag", "Idempotent-Replayed", "Ratelimit", "Ratelimit-Policy", "Retry-After",
		"X-Request-Id", "X-Tally-Cluster", "X-Tally-Delay",
	}
)

// An Exchange is one request on a socket, and the http.ResponseWriter for it.
type Exchange struct {
	// Refusal, unless it is nil, is the error with which the handler must respond.
	Refusal *counter.Error

	socket *socket
	id     int64 // 0 if the message has no valid one
	busy   bool  // the socket's mutex guards it

	reserved reservation // for the whole message, until the handler returns

	status int
	header http.Header
	body   []byte // JSON
}

// Header implements http.ResponseWriter.
func (x *Exchange) Header() http.Header { return x.header }

// WriteHeader implements http.ResponseWriter.
func (x *Exchange) WriteHeader(status int) { x.status = status }

// Write implements http.ResponseWriter.
func (x *Exchange) Write(data []byte) (int, error) {
	x.body = append(x.body, data...)
	return len(data), nil
}

// appendResponse appends the message with what the handler has written.
func (x *Exchange) appendResponse(out []byte) []byte {
	start := len(out)
	out = beginMessage(out, "response")
	if x.id != 0 {
		out = opjson.AppendNumberField(out, "id", x.id)
	}
	out = opjson.AppendNumberField(out, "status", int64(x.status))
	out = append(out, `,"headers":{`...)
	for _, name := range responseHeaders {
		if values := x.header[name]; len(values) > 0 {
			out = opjson.AppendStringField(out, strings.ToLower(name), values[0])
		}
	}
	out = append(out, '}')
	if len(x.body) > 0 {
		out = append(out, `,"body":`...)
		out = append(out, bytes.TrimSpace(x.body)...)
	}
	return endMessage(out, start)
}

// httpRequest returns the request of a message, with the socket's current credentials.
func (r *socketReader) httpRequest(m *clientMessage) *http.Request {
	header := withCredentials(r.header, r.token, r.user)
	for _, name := range uninheritedHeaders {
		delete(header, name)
	}
	for _, field := range m.headers {
		header.Add(field.name, field.value)
	}
	header.Set("Content-Type", "application/json")
	request := http.Request{
		Method:        m.method,
		URL:           cmp.Or(m.target, &url.URL{Path: "/v1"}), // a malformed message gets no route
		Header:        header,
		Host:          r.requests.host,
		RemoteAddr:    r.requests.remoteAddr,
		Body:          io.NopCloser(bytes.NewReader(m.body)),
		ContentLength: int64(len(m.body)),
	}
	return request.WithContext(r.requests.ctx)
}

type headerField struct{ name, value string }

// readHeaders reads the field "headers" of a request.
func (m *clientMessage) readHeaders(b *decode.Body) *counter.Error {
	return b.Fields("headers", "", func(given []byte) *counter.Error {
		name := http.CanonicalHeaderKey(string(given))
		if !slices.Contains(requestHeaders, name) {
			return counter.Errorf(counter.InvalidRequest, `a request on a socket takes no header %s; it takes %q, and the field "idempotencyKey"`,
				hint.Shorten(name), requestHeaders).WithParam("headers")
		}
		return m.readHeader(b, name, name)
	})
}

// readHeader reads the value of a header. Like HTTP, it ignores white space around it, so an
// idempotency key is the same on both transports.
func (m *clientMessage) readHeader(b *decode.Body, param, name string) *counter.Error {
	value, err := b.Text(param)
	if err != nil {
		return err
	}
	m.headers = append(m.headers, headerField{name, strings.Trim(value, " \t")})
	return nil
}

// readTarget reads the field "path" of a request.
func readTarget(b *decode.Body) (*url.URL, *counter.Error) {
	path, refusal := b.Text("path")
	if refusal != nil {
		return nil, refusal
	}
	if len(path) > firstMessageBytesMax {
		return nil, counter.Errorf(counter.InvalidRequest, "the path has more than %d bytes; send less in one request",
			firstMessageBytesMax).WithParam("path")
	}
	target, err := url.ParseRequestURI(path)
	if err != nil || !strings.HasPrefix(path, "/") {
		return nil, counter.Errorf(counter.InvalidRequest, "%s is not a path; begin with /v1/, and percent-encode it as in a URL",
			hint.Shorten(path)).WithParam("path")
	}
	return target, nil
}
