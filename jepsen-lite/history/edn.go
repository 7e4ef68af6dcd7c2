package history

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// WriteEDN writes a history in Jepsen's format, one operation per line, for Jepsen's own checkers
// and others:
//
//	{:index 0 :time 1200 :process 3 :type :invoke :f :increase :value [["g" [["a" 1]]]] :node "n1" :workload "ticket" :id 17}
//	{:index 1 :time 2400 :process 3 :type :ok :f :increase :value [["g" [["a" 8]]]] ... :revision 41}
//	{:index 2 :time 9000 :process :nemesis :type :info :f :kill-leader :value {:phase :begin :targets ["n2"] :detail "..."}}
//
// A :value has the group and the counters for each part of the request: operands or new values when
// it is invoked, and the values of the reply when it is ok. An invoked read has nil instead of
// counters. A delete, or a require with bounds, has the keys, or nil for all.
//
// Other fields say more about a request. :if-revision belongs to a conditional set, :parts lists
// the kinds of operations in a batch, and :keys lists the keys that a read asks for. :user and :key
// are the caller and the idempotency key. If any part has options, such as bounds or a contributor,
// :options has them for each part: [nil {:min 0 :clamp true}]. The reply to a change of contributions
// has the values of the counters, and that to a read of a ranking has its entries.
//
// Messages to watchers, state hashes, and removals of members are left out, because Jepsen has no
// format for them.
func WriteEDN(w io.Writer, r io.Reader) error {
	out := bufio.NewWriter(w)
	e := ednWriter{out: out, pending: map[uint64]*Op{}}
	if err := Lines(r, e.add); err != nil {
		return err
	}
	return out.Flush()
}

type ednWriter struct {
	out     *bufio.Writer
	index   int
	pending map[uint64]*Op
}

func (w *ednWriter) add(e Entry) error {
	switch e.Type {
	case TypeInvoke:
		if e.Op == nil || len(e.Op.Parts) == 0 {
			return fmt.Errorf("invocation %d has no operation", e.ID)
		}
		w.pending[e.ID] = e.Op
		w.operation(e, e.Op, ednParts(e.Op.Parts), "")
	case TypeOK, TypeFail, TypeInfo:
		op := w.pending[e.ID]
		if op == nil || e.Reply == nil {
			return fmt.Errorf("reply to %d, which was not invoked", e.ID)
		}
		delete(w.pending, e.ID)
		value, extra := ednParts(op.Parts), ""
		if e.Type == TypeOK {
			value = ednOutcomes(e.Reply.Outcomes)
			extra = " :revision " + strconv.FormatUint(e.Reply.Revision, 10)
		} else if e.Reply.Code != "" {
			extra = " :error " + ednString(e.Reply.Code)
		}
		w.operation(e, op, value, extra)
	case TypeFault:
		if e.Fault != nil {
			w.fault(e)
		}
	}
	return nil
}

// operation writes one line. It ignores write errors, because Flush reports the first one.

func (w *ednWriter) operation(e Entry, op *Op, value, extra string) {
	_, _ = fmt.Fprintf(w.out, "{:index %d :time %d :process %d :type :%s :f :%s :value %s%s :node %s :workload %s :id %d%s}\n",
		w.index, e.Time.Nanoseconds(), e.Process, e.Type, op.Kind, value, ednDetails(op), ednString(op.Node), ednString(op.Workload), e.ID, extra)
	w.index++
}

func (w *ednWriter) fault(e Entry) {
	targets := make([]string, len(e.Fault.Targets))
	for i, target := range e.Fault.Targets {
		targets[i] = ednString(target)
	}
	_, _ = fmt.Fprintf(w.out, "{:index %d :time %d :process :nemesis :type :info :f :%s :value {:phase :%s :targets [%s] :detail %s :proof %s}}\n",
		w.index, e.Time.Nanoseconds(), ednName(e.Fault.Kind), ednName(string(e.Fault.Phase)), strings.Join(targets, " "), ednString(e.Fault.Detail), ednString(e.Fault.Proof))
	w.index++
}

func ednParts(parts []Part) string {
	texts := make([]string, len(parts))
	for i, p := range parts {
		content := ednCounters(p.Counters)
		switch {
		case p.Kind.IsRead() || p.All:
			content = "nil"
		case p.Kind == Delete || p.Kind == Withdraw || p.Kind == Require && p.Keys != nil:
			content = ednKeys(p.Keys)
		}
		texts[i] = "[" + ednString(p.Group) + " " + content + "]"
	}
	return "[" + strings.Join(texts, " ") + "]"
}

// ednDetails returns the other fields of a request.
func ednDetails(op *Op) string {
	var b strings.Builder
	first := &op.Parts[0]
	if op.Kind == Batch {
		kinds := make([]string, len(op.Parts))
		for i, p := range op.Parts {
			kinds[i] = ":" + ednName(string(p.Kind))
		}
		b.WriteString(" :parts [" + strings.Join(kinds, " ") + "]")
	}
	if first.IfRevision != nil && first.Kind != Require {
		b.WriteString(" :if-revision " + strconv.FormatUint(*first.IfRevision, 10))
	}
	if op.Kind.IsRead() && len(first.Keys) > 0 {
		b.WriteString(" :keys " + ednKeys(first.Keys))
	}
	options := make([]string, len(op.Parts))
	for i := range op.Parts {
		options[i] = ednOptions(&op.Parts[i])
	}
	if slices.ContainsFunc(options, func(text string) bool { return text != "nil" }) {
		b.WriteString(" :options [" + strings.Join(options, " ") + "]")
	}
	if op.User != "" {
		b.WriteString(" :user " + ednString(op.User))
	}
	if op.Key != "" {
		b.WriteString(" :key " + ednString(op.Key))
	}
	return b.String()
}

// ednOptions returns the options of a part, or nil if it has none.
func ednOptions(p *Part) string {
	var fields []string
	if p.Min != nil {
		fields = append(fields, ":min "+strconv.FormatInt(*p.Min, 10))
	}
	if p.Max != nil {
		fields = append(fields, ":max "+strconv.FormatInt(*p.Max, 10))
	}
	if p.Clamp {
		fields = append(fields, ":clamp true")
	}
	if p.TTL != "" {
		fields = append(fields, ":ttl "+ednString(p.TTL))
	}
	if p.IfNone {
		fields = append(fields, ":if-none true")
	}
	if p.Hold != "" {
		fields = append(fields, ":hold "+ednString(p.Hold))
	}
	if p.ID != "" {
		fields = append(fields, ":id "+ednString(p.ID))
	}
	if p.Keep != "" {
		fields = append(fields, ":keep "+ednString(p.Keep))
	}
	if p.Kind == Require && p.IfRevision != nil {
		fields = append(fields, ":if-revision "+strconv.FormatUint(*p.IfRevision, 10))
	}
	if p.Existing {
		fields = append(fields, ":existing true")
	}
	if p.Inherit {
		fields = append(fields, ":inherit true")
	}
	if p.Whole {
		fields = append(fields, ":whole true")
	}
	if p.Contributor != "" {
		fields = append(fields, ":contributor "+ednString(p.Contributor))
	}
	if p.Exclusive != nil {
		fields = append(fields, ":exclusive "+ednKeys(p.Exclusive))
	}
	if q := p.Rank; q != nil {
		fields = append(fields, fmt.Sprintf(":rank {:limit %d :ascending %t :around %s}", q.Limit, q.Ascending, ednString(q.Around)))
	}
	if fields == nil {
		return "nil"
	}
	return "{" + strings.Join(fields, " ") + "}"
}

func ednOutcomes(outcomes []Outcome) string {
	texts := make([]string, len(outcomes))
	for i, o := range outcomes {
		content := ednCounters(valuesOf(&o))
		switch {
		case o.Deleted != nil:
			content = ednKeys(o.Deleted)
		case o.DeletedCount+o.EndedHolds > 0:
			content = strconv.Itoa(o.DeletedCount + o.EndedHolds) // only one can be set
		}
		texts[i] = "[" + ednString(o.Group) + " " + content + "]"
	}
	return "[" + strings.Join(texts, " ") + "]"
}

// valuesOf returns the counters of an outcome, or the entries of its page.
func valuesOf(o *Outcome) (list []Counter) {
	if o.Page != nil {
		for _, e := range o.Page.Entries {
			list = append(list, Counter{e.ID, e.Value})
		}
		return list
	}
	if o.Counters != nil {
		return o.Counters
	}
	for key, c := range o.Contributions {
		list = append(list, Counter{key, c.Counter})
	}
	SortCounters(list)
	return list
}

func ednCounters(list []Counter) string {
	texts := make([]string, len(list))
	for i, c := range list {
		texts[i] = "[" + ednString(c.Key) + " " + strconv.FormatInt(c.Value, 10) + "]"
	}
	return "[" + strings.Join(texts, " ") + "]"
}

func ednKeys(keys []string) string {
	texts := make([]string, len(keys))
	for i, key := range keys {
		texts[i] = ednString(key)
	}
	return "[" + strings.Join(texts, " ") + "]"
}

// ednString quotes text. EDN has Java's escapes \t \n \r \\ \" and \uXXXX.
func ednString(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < ' ':
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// ednName turns any text into the name of a keyword.
func ednName(text string) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
			return r
		}
		return '-'
	}, text)
	if name == "" {
		return "unknown"
	}
	return name
}
