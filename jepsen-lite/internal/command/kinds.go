package command

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
)

// peekBytesMax is the size of the largest body that a node accepts.
const peekBytesMax = 1 << 20

// kindsOf returns the kinds of change in a request: its route, and the route with each operation.
// The route is not enough, because the Go client sends nearly every change as a batch.
func kindsOf(r *http.Request) []string {
	if !isChange(r) {
		return nil
	}
	type batch struct{ Operations []struct{ Op string } }
	var body struct {
		batch
		Changes []batch // of a bulk request
		Mode    string  // of Tencent Cloud Chat
	}
	_ = json.Unmarshal(peekBody(r), &body) // the node validates the body
	route := routeOf(r)
	kinds := []string{route + " " + body.Mode}
	for _, change := range append(body.Changes, body.batch) {
		for _, operation := range change.Operations {
			kinds = append(kinds, route+" "+operation.Op)
		}
	}
	return kinds
}

// peekBody returns the start of a request's body, and leaves the whole body readable.
func peekBody(r *http.Request) []byte {
	start, _ := io.ReadAll(io.LimitReader(r.Body, peekBytesMax)) // a broken body also fails when it is forwarded
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(start), r.Body))
	return start
}

// routeOf returns the method and path of a change, without the names of groups, keys, holds and users.
func routeOf(r *http.Request) string {
	path, hasNames := strings.CutPrefix(r.URL.EscapedPath(), "/v1/")
	segments := strings.Split(path, "/")
	for i := 1; hasNames && i < len(segments); i += 2 {
		segments[i] = "*"
	}
	return r.Method + " " + strings.Join(segments, "/")
}

// isChange reports whether a request asks to change counters.
func isChange(r *http.Request) bool {
	if !slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}, r.Method) {
		return false
	}
	path := r.URL.Path
	if strings.HasPrefix(path, "/v4/") { // the API of Tencent Cloud Chat also reads with POST
		return !strings.HasSuffix(path, "/get_group_counter")
	}
	return path == "/v1/batch" || path == "/v1/bulk" || strings.HasPrefix(path, "/v1/groups") || strings.HasPrefix(path, "/v1/contributions/")
}
