package script

import (
	"math"
	"math/bits"
	"slices"
)

// table is a table of Lua. The length of a table with holes and the order of pairs depend on the
// layout, and scripts can see both. So it grows and places its keys as in Redis: an array that is
// more than half full, and a chained scatter table with Brent's variation. See "The Implementation
// of Lua 5.0" by Ierusalimschy, de Figueiredo and Celes, section 4.
type table struct {
	array    []value
	nodes    []node // none, or a power of two
	free     int    // no node at this index or above is unused
	meta     *table
	id       uint32 // stands for the address
	readOnly bool
}

// node is an element of the hash part. It keeps its key when its value is removed.
type node struct {
	key, value value
	next       *node
	index      int // in table.nodes
}

func (m *machine) newTable(elements, fields int) *table {
	m.spend(2, objectBytes)
	t := &table{id: m.newID()}
	m.resize(t, elements, fields)
	return t
}

// tableOf returns a table with one field.
func (m *machine) tableOf(name string, v value) *table {
	t := m.newTable(0, 1)
	m.set(t, name, v)
	return t
}

// powerOfTwo rounds up. It keeps 0.
func powerOfTwo(n int) int { return 1 << bits.Len(uint(n-1)) }

// listOf returns an array as Redis makes it, by appending.
func listOf[T any](m *machine, elements []T, convert func(T) value) *table {
	t := m.newTable(powerOfTwo(len(elements)), 0)
	for i, element := range elements {
		t.array[i] = convert(element)
	}
	return t
}

// position returns the number of a key that is a positive integer, and otherwise 0.
func position(key value) int {
	if n, ok := key.(float64); ok && n >= 1 && n <= 1<<26 && n == float64(int(n)) {
		return int(n)
	}
	return 0
}

// home returns the node at which the search for a key begins.
func (m *machine) home(t *table, key value) *node {
	var hash uint32
	mask := uint32(len(t.nodes) - 1)
	switch k := key.(type) {
	case string:
		m.step(len(k) / bytesPerStep)
		hash = uint32(len(k))
		for i := len(k) - 1; i >= 0; i-- {
			hash ^= hash<<5 + hash>>2 + uint32(k[i])
		}
	case float64:
		if b := math.Float64bits(k); k != 0 {
			hash = (uint32(b) + uint32(b>>32)) % (mask | 1)
		}
	case bool:
		if k {
			hash = 1
		}
	case *table:
		hash = k.id
	case *function:
		hash = k.id
	}
	return &t.nodes[hash&mask]
}

// find returns where a table has the value of a key, or nil.
func (m *machine) find(t *table, key value) *value {
	if at := position(key); at > 0 && at <= len(t.array) {
		return &t.array[at-1]
	}
	if n := m.nodeOf(t, key); n != nil {
		return &n.value
	}
	return nil
}

func (m *machine) nodeOf(t *table, key value) *node {
	if len(t.nodes) == 0 || key == nil {
		return nil
	}
	n := m.home(t, key)
	for ; n != nil && !m.same(n.key, key); n = n.next {
		m.step(1) // a script can choose keys that collide
	}
	return n
}

// get is rawget.
func (m *machine) get(t *table, key value) value {
	if found := m.find(t, key); found != nil {
		return *found
	}
	return nil
}

// element is get with a number, which counts as a step.
func (m *machine) element(t *table, i int) value {
	if m.step(1); i > 0 && i <= len(t.array) {
		return t.array[i-1]
	}
	return m.get(t, float64(i))
}

// set is rawset.
func (m *machine) set(t *table, key, v value) { *m.place(t, key) = v }

// place is find for a change. It adds the key if necessary.
func (m *machine) place(t *table, key value) *value {
	m.checkWritable(t)
	if found := m.find(t, key); found != nil {
		return found
	}
	if n, ok := key.(float64); key == nil || ok && math.IsNaN(n) {
		m.fail("table index is nil or NaN")
	}
	var n *node
	if len(t.nodes) > 0 {
		n = m.home(t, key)
	}
	if n == nil || n.value != nil {
		for t.free--; t.free >= 0 && t.nodes[t.free].key != nil; {
			t.free--
		}
		if t.free < 0 {
			m.grow(t, key)
			return m.place(t, key)
		}
		if unused, other := &t.nodes[t.free], m.home(t, n.key); other == n {
			unused.next, n.next, n = n.next, unused, unused
		} else { // the occupant is not at home, so it moves
			for ; other.next != n; other = other.next {
				m.step(1)
			}
			other.next, unused.key, unused.value, unused.next = unused, n.key, n.value, n.next
			n.value, n.next = nil, nil
		}
	}
	n.key = key
	return &n.value
}

func (m *machine) checkWritable(t *table) {
	if t.readOnly {
		m.fail("Attempt to modify a readonly table")
	}
}

// grow chooses the sizes of both parts for the present keys and one more.
func (m *machine) grow(t *table, key value) {
	var upTo [28]int // [i] counts the positions above 2^(i-1) and up to 2^i, and [27] other keys
	total := 0
	count := func(at int) { upTo[min(27, bits.Len(uint(at-1)))]++; total++ }
	count(position(key))
	for i, v := range t.array {
		if v != nil {
			count(i + 1)
		}
	}
	for _, n := range t.nodes {
		if n.value != nil {
			count(position(n.key))
		}
	}
	size, inArray := 0, 0
	for i, sum := 0, 0; 1<<i/2 < total; i++ {
		if sum += upTo[i]; upTo[i] > 0 && sum > 1<<i/2 {
			size, inArray = 1<<i, sum
		}
	}
	m.resize(t, size, total-inArray)
}

func (m *machine) resize(t *table, elements, fields int) {
	array, nodes := t.array, t.nodes
	if t.nodes = nil; fields > 0 {
		fields = powerOfTwo(fields)
		m.spend(1+fields/2, fields*nodeBytes)
		t.nodes = make([]node, fields)
		for i := range t.nodes {
			t.nodes[i].index = i
		}
	}
	t.free = fields
	if m.step((elements+len(array))/8 + len(nodes)); elements != len(array) {
		m.spend(1, elements*valueBytes)
		t.array = make([]value, elements)
		for i := copy(t.array, array); i < len(array); i++ {
			if array[i] != nil {
				m.set(t, float64(i+1), array[i])
			}
		}
	}
	for _, node := range slices.Backward(nodes) {
		if node.value != nil {
			m.set(t, node.key, node.value)
		}
	}
}

// length returns the border that a binary search finds.
func (m *machine) length(t *table) int {
	low, high := 0, len(t.array)
	if high == 0 || t.array[high-1] != nil {
		for low, high = high, high+1; len(t.nodes) > 0 && m.element(t, high) != nil; {
			if low, high = high, 2*high; high > math.MaxInt32 {
				m.refuse("the length of a table with an element at each power of two")
			}
		}
	}
	for high-low > 1 {
		if middle := (low + high) / 2; middle <= len(t.array) && t.array[middle-1] != nil || middle > len(t.array) && m.element(t, middle) != nil {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}

// next returns the key that follows another, and its value. The first key follows nil, and nil
// follows the last.
func (m *machine) next(t *table, key value) (_, _ value) {
	at := position(key)
	if key != nil && (at == 0 || at > len(t.array)) {
		n := m.nodeOf(t, key)
		if n == nil {
			m.fail("invalid key to 'next'")
		}
		at = len(t.array) + 1 + n.index
	}
	for ; at < len(t.array)+len(t.nodes); at++ {
		if m.step(1); at < len(t.array) && t.array[at] != nil {
			return float64(at + 1), t.array[at]
		} else if i := at - len(t.array); i >= 0 && t.nodes[i].value != nil {
			return t.nodes[i].key, t.nodes[i].value
		}
	}
	return nil, nil
}
