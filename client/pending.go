package client

import (
	"sync"

	"tally/counter"
)

// pending is the memory of a change until its call returns. It is reused, because each garbage
// collection scans the stacks of all callers. Request bodies are not: net/http can read them later.
type pending struct {
	mutation counter.Mutation
	single   [1]counter.Operation // the operations, unless the mutation is a batch
	options  callOptions
	request  request
	result   counter.Result
}

var pendings = sync.Pool{New: func() any { return new(pending) }}

func pendingChange(operation counter.Operation) *pending {
	p := pendings.Get().(*pending)
	p.single[0] = operation
	p.mutation.Operations = p.single[:]
	return p
}

func pendingBatch(operations []counter.Operation) *pending {
	p := pendings.Get().(*pending)
	p.mutation = counter.Mutation{Operations: operations, Batch: true}
	return p
}

func (p *pending) recycle() {
	*p = pending{}
	pendings.Put(p)
}
