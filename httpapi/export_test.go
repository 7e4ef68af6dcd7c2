package httpapi

import (
	"tally/internal/access/identity"
	"tally/internal/access/service"
)

// Anyone is the action of routes that need no credentials.
const Anyone = anyone

// Route is one route for tests of other packages.
type Route struct {
	Name, Method, Path string
	Action             identity.Action
	Original           bool
}

// Routes returns the route table.
func Routes() []Route {
	var lines []Route
	for _, rt := range routes() {
		lines = append(lines, Route{rt.name, rt.method, template(rt.path), rt.action, rt.original})
	}
	return lines
}

// OriginOf returns the origin of a URL.
func OriginOf(url string) string { return originOf(url) }

// TakeReplies counts bytes as unread replies of a user.
func (h *Handler) TakeReplies(user string, bytes int64) {
	_ = h.service.Replies.Take(&service.Caller{Principal: identity.Principal{User: user, Limited: true}}, bytes)
}
