package counter

// Result is the state machine's answer to a mutation that was applied.
type Result struct {
	// Revision is the Raft log index of the change.
	Revision uint64
	// Outcomes has one element for each operation, in order.
	Outcomes []Outcome
	// Replayed means that this is the result of an earlier attempt with the same idempotency
	// key. Revision is that of the earlier attempt.
	Replayed bool
	// Quota is what is left of the caller's call limit, nil if the call was not counted. It comes
	// from the leader and not from the state machine.
	Quota *Quota
}

// Outcome is the result of one operation.
type Outcome struct {
	Group string
	// Counters are the named keys with their new values, in the caller's order. Nil for Delete.
	Counters []Counter
	// Applied is how much of each operand was applied, by key, if the operation has Bounds.Clamp.
	Applied map[string]int64
	// Expires are the Unix times in milliseconds at which the named counters expire, by key. Those
	// without an expiry are absent.
	Expires map[string]int64
	// Deleted are the named keys that existed and were deleted, in the caller's order. Nil unless
	// the operation was Delete with keys.
	Deleted []string
	// DeletedCount is how many counters Delete with All has deleted. Their keys are not listed,
	// because the state machine stores results: none may be much larger than its request.
	DeletedCount int
	// EndedHolds is how many counters had the hold that Confirm or Release has ended.
	EndedHolds int
	// Created is how many counters Set has created. It is 0 in a replay, and at cluster level 1.
	Created int
	// Refused is why an independent operation changed nothing.
	Refused *Error
}

// Hold is a change of one counter that is undone when the hold expires.
type Hold struct {
	ID  string
	Key string
	// Amount is by how much the hold has changed the counter: less than 0 after a decrease.
	Amount    int64
	ExpiresMs int64 // Unix time
}

// HoldPage is a part of the holds of a group. Their order does not change.
type HoldPage struct {
	Group    string
	Revision uint64
	Holds    []Hold
	More     bool   // there are holds after these
	Cursor   string // where the next page begins
	Quota    *Quota // as in a Reading
}

// Reading is the state of a group at one revision.
type Reading struct {
	Group string
	// Revision is the log index that the node had applied when it read the group.
	Revision uint64
	// ModRevision is the revision of the group's last change, 0 for a group without counters.
	ModRevision uint64
	// Counters are sorted by key. Keys that do not exist are absent.
	Counters []Counter
	// Expires are the Unix times in milliseconds at which these counters expire, by key. Those
	// without an expiry are absent.
	Expires map[string]int64
	// Quota is the rest of the caller's call limit, nil if the call was not counted.
	Quota *Quota
}

// GroupPage is a part of the list of groups, sorted by the bytes of their IDs.
type GroupPage struct {
	// Revision is the oldest revision at which a group of the page was read. A group that was read
	// later and has changed in between has a greater ModRevision.
	Revision uint64
	Groups   []GroupSummary
	More     bool // there are groups after these
}

// GroupSummary is an element of a list of groups.
type GroupSummary struct {
	Group       string
	Size        int // number of counters
	ModRevision uint64
	Counters    []Counter        // sorted by key; nil unless they were asked for
	Expires     map[string]int64 // as in Reading; nil unless the counters were asked for
}

// Event describes the change of one counter by a committed mutation. There is an event even if
// the value stayed the same. A delete has one event for each key that existed.
type Event struct {
	Revision uint64
	Kind     Kind
	Expired  bool // the counter was deleted because its time was up; only for Delete
	Group    string
	Key      string
	Value    int64 // the new value; 0 if the kind takes keys
	Delta    int64 // how much of the operand was applied; 0 if the kind has no delta
	User     string
	TimeMs   int64  // log time of the mutation, Unix milliseconds
	Hold     string // the hold that made this change, or whose change was undone; "" for none
}
