package clustertest

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"

	"tally/counter"
)

// Reply is the answer to one request.
type Reply struct {
	// Status is the HTTP status, 0 if the connection broke or could not be made.
	Status int
	// Code is the error's code, "" after success and for broken connections.
	Code counter.Code
	// Definite means that a failed change was certainly not made.
	Definite bool
	// Detail is the error's explanation.
	Detail string
	// Revision and Counters are those of the reply, if it has any.
	Revision uint64
	Counters map[string]int64
	// Replayed means that an earlier attempt with the same idempotency key was applied, and this is
	// its result.
	Replayed bool
	// ServerTimeMs is the cluster's time (Unix milliseconds) when it refused an idempotency key.
	ServerTimeMs int64
	// Header has the header fields of the reply.
	Header http.Header
	// Body is the complete body.
	Body []byte
}

// OK reports whether the request succeeded.
func (r Reply) OK() bool { return r.Status >= 200 && r.Status < 300 }

// String describes the reply for the message of a failed test.
func (r Reply) String() string {
	switch {
	case r.OK():
		return strings.TrimSpace(string(r.Body))
	case r.Status == 0 && r.Definite:
		return "connection refused"
	case r.Status == 0:
		return "connection broken"
	}
	return string(r.Code) + ": " + r.Detail
}

// Do sends one request to the node and waits for the reply. If the node's process crashes, the
// connection breaks.
func (n *Node) Do(method, path, body string) Reply { return n.DoWith(nil, method, path, body) }

// DoWith is Do with more header fields, which override those of Do. An empty value removes a field.
func (n *Node) DoWith(header map[string]string, method, path, body string) Reply {
	p := n.current()
	if p == nil {
		return Reply{Definite: true}
	}
	return p.serve(header, method, path, body)
}

// serve runs the handler on a goroutine of its own, which may still run after a crash.
func (p *process) serve(header map[string]string, method, path, body string) Reply {
	request := httptest.NewRequestWithContext(p.life, method, path, strings.NewReader(body))
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	for _, fields := range []map[string]string{p.machine.cluster.options.Header, header} {
		for name, value := range fields {
			if request.Header.Del(name); value != "" {
				request.Header.Set(name, value)
			}
		}
	}
	recorded := make(chan *httptest.ResponseRecorder, 1)
	started := p.startRequest(func() {
		w := httptest.NewRecorder()
		p.node.Handler().ServeHTTP(w, request)
		recorded <- w
	})
	if !started {
		return Reply{Definite: true}
	}
	select {
	case w := <-recorded:
		if p.life.Err() == nil { // a dead process sends no reply
			return readReply(w)
		}
	case <-p.life.Done():
	}
	return Reply{}
}

func readReply(w *httptest.ResponseRecorder) Reply {
	r := Reply{Status: w.Code, Header: w.Header(), Body: bytes.Clone(w.Body.Bytes()), Replayed: w.Header().Get("Idempotent-Replayed") == "true"}
	var content struct {
		Code         counter.Code     `json:"code"`
		Definite     bool             `json:"definite"`
		Detail       string           `json:"detail"`
		Revision     uint64           `json:"revision"`
		Counters     map[string]int64 `json:"counters"`
		ServerTimeMs int64            `json:"serverTimeMs"`
	}
	if json.Unmarshal(r.Body, &content) == nil {
		r.Code, r.Definite, r.Detail = content.Code, content.Definite, content.Detail
		r.Revision, r.Counters = content.Revision, content.Counters
		r.ServerTimeMs = content.ServerTimeMs
	}
	return r
}

// Increase increases one counter.
func (n *Node) Increase(group, key string, by int64) Reply {
	body, _ := json.Marshal(map[string]any{"counters": map[string]int64{key: by}}) // cannot fail
	return n.Do(http.MethodPost, "/v1/groups/"+url.PathEscape(group)+"/increase", string(body))
}

// Set sets one counter.
func (n *Node) Set(group, key string, value int64) Reply {
	body, _ := json.Marshal(map[string]any{"counters": map[string]int64{key: value}})
	return n.Do(http.MethodPut, "/v1/groups/"+url.PathEscape(group)+"/counters", string(body))
}

// Read reads all counters of a group, linearizably.
func (n *Node) Read(group string) Reply {
	return n.Do(http.MethodGet, "/v1/groups/"+url.PathEscape(group)+"/counters", "")
}

// ReadStale reads the node's own state, which may be old.
func (n *Node) ReadStale(group string) Reply {
	return n.Do(http.MethodGet, "/v1/groups/"+url.PathEscape(group)+"/counters?consistency=stale", "")
}

// AddMember asks the node to add a voter.
func (n *Node) AddMember(id, peerAddr string) Reply {
	body, _ := json.Marshal(counter.NewMember{ID: id, PeerAddr: peerAddr, Voter: true})
	return n.Do(http.MethodPost, "/v1/cluster/members", string(body))
}

// RemoveMember asks the node to remove a member.
func (n *Node) RemoveMember(id string) Reply {
	return n.Do(http.MethodDelete, "/v1/cluster/members/"+url.PathEscape(id), "")
}

// TransferLeadership asks the node to transfer leadership to a member, "" for any.
func (n *Node) TransferLeadership(to string) Reply {
	var body []byte
	if to != "" {
		body, _ = json.Marshal(map[string]string{"id": to}) // cannot fail
	}
	return n.Do(http.MethodPost, "/v1/cluster/leader", string(body))
}

// Status returns the cluster's status as this node reports it.
func (n *Node) Status() counter.Cluster {
	p := n.Process()
	if p == nil {
		return counter.Cluster{}
	}
	status, err := p.Cluster().Cluster(context.Background())
	if err != nil {
		return counter.Cluster{}
	}
	return status
}

// Member returns a member from the node's status.
func (n *Node) Member(id string) (counter.Member, bool) {
	for _, m := range n.Status().Members {
		if m.ID == id {
			return m, true
		}
	}
	return counter.Member{}, false
}
