// Package inspect has the questions that the operator's commands ask a node, and their answers.
//
// "tally usage" sends a Request through the client to httpapi, which asks a Node. The state machine
// measures one UsagePage for each request, and the command joins the pages.
package inspect

import (
	"context"

	"tally/counter"
)

// Request is a GET whose JSON response is decoded into Response.
type Request struct {
	Path     string // escaped, with the query
	Response any
}

// Node answers the questions.
type Node interface {
	// Overview returns an overview with up to limit active groups whose IDs begin with prefix.
	Overview(ctx context.Context, prefix string, limit int) counter.Overview
	Usage(ctx context.Context, q UsageQuery) (UsagePage, error)
}

// ActiveGroups is the default number of groups in an overview.
const ActiveGroups = 10
