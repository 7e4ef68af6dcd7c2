package client

import (
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// sorted returns the counters sorted by key. Retries must be identical requests, and maps have no
// order.
func sorted(values map[string]int64) []counter.Counter {
	list := make([]counter.Counter, 0, len(values))
	for key, value := range values {
		list = append(list, counter.Counter{Key: key, Value: value})
	}
	slices.SortFunc(list, func(a, b counter.Counter) int { return strings.Compare(a.Key, b.Key) })
	return list
}

// appendBatch appends {"operations": [...]}. The operations must have passed
// counter.Mutation.Check.
func appendBatch(out []byte, operations []counter.Operation) []byte {
	out = append(out, `{"operations":[`...)
	for i := range operations {
		out = opjson.AppendOperation(opjson.Comma(out), &operations[i])
	}
	return append(out, "]}"...)
}
