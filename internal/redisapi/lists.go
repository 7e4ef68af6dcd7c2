package redisapi

import (
	"slices"
	"sync"

	"tally/counter"
)

// operationLists reuses the lists of applied mutations. They would be half of a pipeline's garbage.
type operationLists struct{ pool sync.Pool }

// get returns an empty list with room for size operations.
func (l *operationLists) get(size int) *[]counter.Operation {
	list, ok := l.pool.Get().(*[]counter.Operation)
	if !ok {
		list = new([]counter.Operation)
	}
	*list = slices.Grow(*list, size)
	return list
}

// put keeps a list that nothing reads any more.
func (l *operationLists) put(list *[]counter.Operation) {
	clear(*list)
	*list = (*list)[:0]
	l.pool.Put(list)
}
