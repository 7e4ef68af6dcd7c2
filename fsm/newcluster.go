package fsm

// LogStartInterval separates the log of a new cluster from that of its source: the new log starts
// after a multiple of it. No cluster ever writes that many entries.
const LogStartInterval = 1 << 40

// BeginCluster turns the state into that of a new cluster with one member. It returns the index and
// the term of the entry after which the log of that cluster starts. The index is the next multiple
// of LogStartInterval. It becomes the revision of every group and counter. So every revision that a
// client knows from the source cluster is too old, as a position of a watch and as an ETag. Two
// clusters that are restored from the same source start at the same index.
//
// Log time, expiry times and the idempotency table stay as they are. The machine must have no
// Publisher.
func (m *Machine) BeginCluster(id string, member Member) (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state
	s.advance((s.appliedIndex/LogStartInterval+1)*LogStartInterval, max(1, s.appliedTerm))
	s.clusterID = id
	s.setMembers(members{member})
	s.setRevisions(s.appliedIndex)
	m.checkpoints = checkpoints{}
	return s.appliedIndex, s.appliedTerm
}

// setRevisions sets the revision of all groups and counters.
func (s *state) setRevisions(revision uint64) {
	cells := &s.scratch.cells
	var packed []byte
	for i := range s.groups.shards {
		for id, old := range s.groups.shards[i].groups {
			cells.unpack(old)
			for at := range cells.list() {
				cells.cells[at].modRevision = revision
			}
			packed = cells.appendPacked(packed[:0], revision)
			s.put(nameOf(id), old, group{shape: old.shape, packed: string(packed)})
		}
	}
}

// Contents says what the state of a machine, or a backup of it, contains.
type Contents struct {
	ClusterID string
	Level     Level
	Index     uint64 // of the last log entry
	TimeMs    int64  // of the last command, Unix milliseconds
	Groups    int
	Counters  int
	Holds     int
	Keys      int // idempotency keys
}

// Contents counts what the state contains. It takes time in proportion to the number of groups, and
// blocks changes meanwhile.
func (m *Machine) Contents() Contents {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	c := Contents{
		ClusterID: s.clusterID, Level: s.level, Index: s.appliedIndex, TimeMs: s.timeMs,
		Groups: s.groups.count, Holds: s.holds.records.count, Keys: s.idempotency.entries.count,
	}
	for i := range s.groups.shards {
		for _, g := range s.groups.shards[i].groups {
			c.Counters += g.size()
		}
	}
	return c
}
