package httpapi

import (
	"net/http"
	"strings"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/httpapi/internal/encode"
	"tally/httpapi/internal/original"
)

// NewStarting returns the handler of a node that is still loading its data, and so has no Handler yet.
// It answers /livez, fails the readiness checks, and refuses all other requests with the definite
// error no_leader, which clients of every release retry on another node. corsOrigins is
// Config.CORSOrigins.
func NewStarting(corsOrigins []string) (http.Handler, error) {
	origins, err := newCORS(corsOrigins, func() []string { return nil })
	if err != nil {
		return nil, err
	}
	return starting{origins}, nil
}

type starting struct{ cors *cors }

const stillLoading = "this node is starting and still loading its data"

func (s starting) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header["Cache-Control"] = encode.NoStore
	header.Set("Connection", "close") // a TCP load balancer can only send new connections elsewhere
	_ = s.cors.admit(header, r)       // nothing is changed, so no origin needs to be refused
	reply := func(status int, contentType []string, body []byte) {
		header["Content-Type"] = contentType
		if status == http.StatusServiceUnavailable {
			header.Set("Retry-After", "1")
		}
		w.WriteHeader(status)
		_, _ = w.Write(body) // a client that has disconnected cannot be told of an error
	}
	refusal := counter.Errorf(counter.NoLeader, "%s; use another node, or try again", stillLoading)

	switch path := r.URL.Path; {
	case r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "":
		// If its preflight request failed, a web page could not tell that the refusal is definite.
		answerPreflight(header, r, "GET, HEAD, PUT, POST, DELETE")
		w.WriteHeader(http.StatusNoContent)
	case path == "/livez":
		reply(http.StatusOK, encode.TextType, []byte("ok\n"))
	case path == "/readyz" || path == "/readyz/writes":
		failed := appendCheck(nil, counter.Check{Name: "started", Detail: stillLoading})
		reply(http.StatusServiceUnavailable, encode.TextType, append(failed, "not ready\n"...))
	case r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/event-stream"):
		// An EventSource reconnects after a broken connection, but gives up for ever after status 503.
		panic(http.ErrAbortHandler)
	case strings.HasPrefix(path, "/v4/"): // Tencent Cloud Chat reports errors with status 200
		reply(http.StatusOK, encode.JSONType, original.AppendError(nil, refusal, new(decode.Body), r.URL))
	default:
		reply(errorStatus(r, w.Header(), refusal.Code), encode.ProblemType, encode.AppendProblem(nil, refusal, true, false, ""))
	}
}
