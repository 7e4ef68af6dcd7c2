package fsm

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
)

// testRecord returns a record with a key that sorts by the given number.
func testRecord(order uint64, length int, fill byte) []byte {
	record := make([]byte, entryKeyBytes+length)
	binary.BigEndian.PutUint64(record, order)
	for i := range length {
		record[entryKeyBytes+i] = fill
	}
	return record
}

func collect(v *pagesView) (records [][]byte) {
	for record := range v.all {
		records = append(records, bytes.Clone(record))
	}
	return records
}

func (p *pages) list() []page { return slices.Concat(p.chunks...) }

// checkPages checks the invariants of pages.
func checkPages(t testing.TB, p *pages) {
	t.Helper()
	var last []byte
	count := 0
	for i, page := range p.list() {
		records := 0
		for at := 0; at < len(page.data); {
			record, next := recordAt(page.data, at)
			if bytes.Compare(record, last) <= 0 {
				t.Fatalf("page %d: a record is out of order", i)
			}
			last, at = record, next
			records++
		}
		if records == 0 || records > 1 && len(page.data) > 2*pageBytes {
			t.Errorf("page %d has %d records in %d bytes", i, records, len(page.data))
		}
		count += records
	}
	if count != p.count {
		t.Errorf("%d records are counted where there are %d", p.count, count)
	}
}

// TestPagesAgainstASortedSlice adds and removes records in several orders, with and without
// views, and compares with a slice.
func TestPagesAgainstASortedSlice(t *testing.T) {
	for name, order := range map[string]func(r *rand.Rand, i int) uint64{
		"ascending":        func(_ *rand.Rand, i int) uint64 { return uint64(i) + 1<<32 },
		"descending":       func(_ *rand.Rand, i int) uint64 { return 1<<32 - uint64(i) },
		"about ascending":  func(r *rand.Rand, i int) uint64 { return uint64(i)<<24 + r.Uint64N(1<<30) },
		"in any order":     func(r *rand.Rand, _ int) uint64 { return r.Uint64() },
		"at the same time": func(r *rand.Rand, _ int) uint64 { return r.Uint64N(1 << 16) },
	} {
		t.Run(name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, 2))
			p := newPages()
			var want [][]byte
			type frozen struct {
				view    *pagesView
				records [][]byte
			}
			var views []frozen
			for i := range 3000 {
				length := r.IntN(60)
				if r.IntN(200) == 0 {
					length = r.IntN(3 * pageBytes)
				}
				record := testRecord(order(r, i), length, byte(i))
				at, found := slices.BinarySearchFunc(want, record[:entryKeyBytes], func(a, key []byte) int { return bytes.Compare(a[:entryKeyBytes], key) })
				if got, known := p.find(record[:entryKeyBytes]); known != found || found && !bytes.Equal(got, want[at]) {
					t.Fatalf("find = %x, %t, want %t", got, known, found)
				}
				if !found {
					p.insert(bytes.Clone(record))
					want = slices.Insert(want, at, record)
				}
				if len(want) > 1000 || r.IntN(4) == 0 {
					if got := p.first(); !bytes.Equal(got, want[0]) {
						t.Fatalf("first = %x, want %x", got, want[0])
					}
					p.removeFirst()
					want = want[1:]
				}
				if len(want) > 0 && r.IntN(4) == 0 {
					at := r.IntN(len(want))
					p.remove(want[at])
					want = slices.Delete(want, at, at+1)
				}
				switch r.IntN(100) {
				case 0:
					views = append(views, frozen{p.freeze(), slices.Clone(want)})
				case 1:
					if len(views) > 0 {
						at := r.IntN(len(views))
						if !slices.EqualFunc(collect(views[at].view), views[at].records, bytes.Equal) {
							t.Fatal("a view is not what was frozen")
						}
						p.thaw(views[at].view)
						views = slices.Delete(views, at, at+1)
					}
				}
			}
			checkPages(t, &p)
			if !slices.EqualFunc(collect(p.freeze()), want, bytes.Equal) {
				t.Fatal("the records differ")
			}
		})
	}
}

// TestPagesAreFull checks the memory overhead for records in random order.
func TestPagesAreFull(t *testing.T) {
	for name, order := range map[string]func(r *rand.Rand, i int) uint64{
		"ascending":       func(_ *rand.Rand, i int) uint64 { return uint64(i) },
		"descending":      func(_ *rand.Rand, i int) uint64 { return 1<<32 - uint64(i) },
		"about ascending": func(r *rand.Rand, i int) uint64 { return uint64(i)<<10 + r.Uint64N(1<<20) },
		"in any order":    func(r *rand.Rand, _ int) uint64 { return r.Uint64() },
	} {
		r := rand.New(rand.NewPCG(3, 4))
		p := newPages()
		for i := range 20_000 {
			p.insert(testRecord(order(r, i), 52-entryKeyBytes, 0))
		}
		bytes := 0
		for _, page := range p.list() {
			bytes += cap(page.data)
		}
		each := bytes / p.count
		t.Logf("%s: %d bytes", name, each)
		if each > 80 {
			t.Errorf("%s: a record takes %d bytes", name, each)
		}
	}
}

// TestSparsePagesAreJoined removes most records of a large table in random order.
func TestSparsePagesAreJoined(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	p := newPages()
	for i := range uint64(20_000) {
		p.append(testRecord(i, 20, 0))
	}
	for _, i := range r.Perm(20_000)[:19_000] {
		p.remove(testRecord(uint64(i), 20, 0))
	}
	checkPages(t, &p)
	if limit := 8 * 1000 * 45 / pageBytes; len(p.list()) > limit {
		t.Errorf("1,000 records have %d pages, want %d at most", len(p.list()), limit)
	}
}

// TestPagesAreCopiedOnce checks how many pages are copied while a view is in use.
func TestPagesAreCopiedOnce(t *testing.T) {
	p := newPages()
	for i := range uint64(1000) {
		p.append(testRecord(i<<8, 20, 0))
	}
	view := p.freeze()
	before := collect(view)
	change := func(order uint64) {
		p.removeFirst()
		p.insert(testRecord(order, 20, 0))
	}
	for i := range uint64(3) {
		change(200<<8 + 1 + i)
	}
	// The page that was changed was full, and was cut in two.
	if got := len(made(&p, view.list)); got != 2 {
		t.Errorf("%d pages were made for three changes of one", got)
	}
	if !slices.EqualFunc(collect(view), before, bytes.Equal) {
		t.Error("a frozen view changed")
	}
	p.thaw(view)
	p.thaw(p.freeze())
	now := p.list()
	change(200<<8 + 9)
	if got := len(made(&p, now)); got != 0 {
		t.Errorf("%d pages that no view holds any more were copied", got)
	}
}

// made returns the pages whose memory is not shared with the others.
func made(p *pages, others []page) (made []page) {
	end := func(data []byte) *byte { return &data[:cap(data)][cap(data)-1] } // stays when records are removed
	for _, one := range p.list() {
		if !slices.ContainsFunc(others, func(other page) bool { return end(other.data) == end(one.data) }) {
			made = append(made, one)
		}
	}
	return made
}

// TestSparsePagesFreeTheirMemory removes most records in ascending order. The next page is then
// always too full for joining.
func TestSparsePagesFreeTheirMemory(t *testing.T) {
	p := newPages()
	for i := range uint64(20_000) {
		p.append(testRecord(i, 20, 0))
	}
	for i := range uint64(20_000) {
		if i%100 != 0 {
			p.remove(testRecord(i, 20, 0))
		}
	}
	checkPages(t, &p)
	used, taken := 0, 0
	for _, page := range p.list() {
		used, taken = used+len(page.data), taken+cap(page.data)
	}
	if taken > 4*used {
		t.Errorf("records of %d bytes take %d", used, taken)
	}
}

// TestRemovalsMoveFewPages removes large records from a large set in random order. If each removal
// moved all later pages, deleting a counter with many holds would block a node for minutes.
func TestRemovalsMoveFewPages(t *testing.T) {
	const count = 5000
	r := rand.New(rand.NewPCG(7, 8))
	record := func(i int) []byte { return testRecord(uint64(i), 1200, 0) }
	p := newPages()
	for _, i := range r.Perm(count) {
		p.insert(record(i))
	}
	view := p.freeze()
	want := collect(view)
	left := slices.Clone(want)
	for len(left) > 0 {
		at := r.IntN(len(left))
		if len(left)%100 == 0 {
			checkPages(t, &p)
			if !slices.EqualFunc(slices.Collect(p.from(left[at])), left[at:], bytes.Equal) {
				t.Fatal("the records differ")
			}
		}
		if got, _ := p.find(left[at][:entryKeyBytes]); !bytes.Equal(got, left[at]) {
			t.Fatalf("the record %x is not found", left[at][:entryKeyBytes])
		}
		if chunk, page, _ := p.locate(left[at]); len(p.chunks[chunk])-page > count/10 {
			t.Fatalf("a removal can move %d pages", len(p.chunks[chunk])-page)
		}
		p.remove(left[at])
		left = slices.Delete(left, at, at+1)
	}
	if len(want) != count || len(p.chunks) != 0 || !slices.EqualFunc(collect(view), want, bytes.Equal) {
		t.Errorf("%d records were added and %d chunks are left, or the view has changed", len(want), len(p.chunks))
	}
}
