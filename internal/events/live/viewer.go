package live

import (
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
	"tally/internal/state/query"
)

// partsPerShare is how many parts of a viewer count as one towards Config.SharesMax.
const partsPerShare = 10

// Value is the result of a part at one revision. Viewers share it, so nothing may change it.
type Value struct {
	Revision uint64
	Version  uint64 // see query.Result.Version
	// Data is the encoded result, nil if Err is set.
	Data []byte
	Err  *counter.Error
	// Ranking is the declaration of a ranking of groups, also if it is not ready, and otherwise nil.
	Ranking *counter.Ranking
}

// Format encodes results for clients. Viewers share a part only if their formats have the same Name.
type Format struct {
	Name   byte
	Encode func(*query.Part, *query.Result) []byte
}

// Value turns the result of a part into a value.
func (f Format) Value(p *query.Part, r *query.Result, revision uint64) *Value {
	v := &Value{Revision: revision, Version: r.Version(p), Err: r.Err}
	if r.Page.Ranking.Name != "" {
		v.Ranking = new(r.Page.Ranking)
	}
	for i := range r.Reading.Contributions {
		r.Reading.Contributions[i].ExpiresMs = 0 // a renewal has no event, so it would become wrong
	}
	if r.Err == nil {
		v.Data = f.Encode(p, r)
	}
	return v
}

// A part is a read, with all of its viewers.
type part struct {
	id      string
	read    [1]query.Part
	format  Format
	topics  []*topic
	viewers map[*Viewer]struct{} // guarded by Engine.mu
	value   *Value               // nil until a round has read it
}

// Sink sends the values of a viewer to its client. Its methods must not block. They can be called
// concurrently, and after Viewer.Close.
type Sink interface {
	// Wake is called when the viewer may have other values or an error. It returns an estimate of
	// the CPU time that it has left to other goroutines.
	Wake() time.Duration
	// Tick is called about once per second.
	Tick()
}

// Viewer is one live query.
type Viewer struct {
	engine *Engine
	class  admission.Class
	parts  []*part
	sink   Sink
	floor  uint64
	losses uint64 // Engine.losses when it joined
	closed bool   // guarded by Engine.mu

	// Only rounds use these.
	queued bool      // it waits for a wake
	since  time.Time // when that began
}

// Join adds a viewer of valid parts that read. From now on the engine notices their changes, so
// the caller can read their first values itself. It must close the viewer. The errors are
// counter.TooManyWatchers and those of Config.Refusal.
func (e *Engine) Join(backend Backend, class admission.Class, format Format, reads []query.Part) (*Viewer, error) {
	if err := e.config.Refusal(); err != nil {
		return nil, err
	}
	v := &Viewer{engine: e, class: class, losses: e.losses.Load(), parts: make([]*part, len(reads))}
	e.mu.Lock()
	defer e.mu.Unlock()
	fits := e.shares.Take(class, v.shares())
	if !fits {
		e.config.Refused.Inc()
		err := counter.Errorf(counter.TooManyWatchers, "this node has as many live queries as it allows (--max-watchers); try another node, or this one later")
		err.RetryAfter = time.Second
		return nil, err
	}
	e.backend = backend
	var id []byte
	for i := range reads {
		id = reads[i].AppendID(append(id[:0], format.Name))
		p := e.parts[string(id)]
		if p == nil {
			p = &part{id: string(id), read: [1]query.Part{reads[i]}, format: format, viewers: map[*Viewer]struct{}{}}
			for _, about := range subjectsOf(&reads[i]) {
				p.topics = append(p.topics, e.topics.add(about, p))
			}
			e.parts[p.id] = p
		}
		p.viewers[v], v.parts[i] = struct{}{}, p
	}
	return v, nil
}

func (v *Viewer) shares() int64 { return int64(max(1, (len(v.parts)+partsPerShare-1)/partsPerShare)) }

// Start makes the engine wake the sink, for the first time in the next round. A caller that has not
// read the parts itself passes a floor: all of them then get a value of at least that revision.
func (v *Viewer) Start(sink Sink, floor uint64) {
	e := v.engine
	e.mu.Lock()
	v.sink, v.floor = sink, floor
	if !v.closed { // its client can leave during the first message
		e.viewers[v] = struct{}{}
	}
	e.mu.Unlock()
	if v.Again(); e.ctx.Err() != nil {
		sink.Wake() // the last round may be over
	}
}

// Again makes the next round wake the sink.
func (v *Viewer) Again() {
	e := v.engine
	e.mu.Lock()
	e.asking = append(e.asking, v)
	e.mu.Unlock()
	signal(e.work)
}

// AppendValues appends the newest value of each part, nil if the engine has not read it. A value can be
// older than one that the caller has read itself.
func (v *Viewer) AppendValues(values []*Value) []*Value {
	v.engine.values.RLock()
	defer v.engine.values.RUnlock()
	for _, p := range v.parts {
		values = append(values, p.value)
	}
	return values
}

// Refusal returns why the viewer must continue on another node, or nil. A stale viewer can stay on a
// node that has lost contact with its cluster.
func (v *Viewer) Refusal(stale bool) error {
	if !stale && v.losses != v.engine.losses.Load() {
		return counter.Errorf(counter.NoLeader, "this node has lost contact with its cluster; ask another node")
	}
	return v.engine.config.Refusal()
}

// Close removes the viewer. A part ends with its last viewer.
func (v *Viewer) Close() {
	e := v.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	v.closed = true
	delete(e.viewers, v)
	e.shares.Release(v.class, v.shares())
	for _, p := range v.parts {
		if delete(p.viewers, v); len(p.viewers) == 0 && e.parts[p.id] == p { // a query can have a part twice
			delete(e.parts, p.id)
			for _, t := range p.topics {
				e.topics.remove(t, p)
			}
		}
	}
}
