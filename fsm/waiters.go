package fsm

import "container/heap"

// waiters holds the callers that wait for an index to be applied, lowest index first. Machine.mu
// guards both the waiters and the applied index, so no wakeup is missed.
type waiters struct {
	heap waiterHeap
}

type waiter struct {
	index    uint64
	reached  chan struct{} // closed when index has been applied
	position int           // index in the heap; -1 after removal
}

func (w *waiters) add(index uint64) *waiter {
	added := &waiter{index: index, reached: make(chan struct{})}
	heap.Push(&w.heap, added)
	return added
}

// remove removes a waiter. It does nothing if the waiter has already been woken.
func (w *waiters) remove(removed *waiter) {
	if removed.position >= 0 {
		heap.Remove(&w.heap, removed.position)
	}
}

// reach wakes all waiters whose index is at most index.
func (w *waiters) reach(index uint64) {
	for len(w.heap) > 0 && w.heap[0].index <= index {
		close(heap.Pop(&w.heap).(*waiter).reached)
	}
}

// waiterHeap implements heap.Interface.
type waiterHeap []*waiter

func (h waiterHeap) Len() int           { return len(h) }
func (h waiterHeap) Less(i, j int) bool { return h[i].index < h[j].index }

func (h waiterHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i, j
}

func (h *waiterHeap) Push(x any) {
	added := x.(*waiter)
	added.position = len(*h)
	*h = append(*h, added)
}

func (h *waiterHeap) Pop() any {
	last := len(*h) - 1
	removed := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	removed.position = -1
	return removed
}
