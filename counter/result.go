package counter

// Result is the state machine's answer to a mutation that was applied.
type Result struct {
	// Revision is the Raft log index of the change.
	Revision uint64
	// Outcomes has one element for each operation, in order.
	Outcomes []Outcome
	// Replayed means that this is the result of an earlier attempt with the same idempotency key.
	// Revision then also refers to the earlier attempt.
	Replayed bool
	// Reply is Decision.Reply of that earlier attempt. A replayed decision has no outcomes.
	Reply string
	// Quota is what is left of the caller's call limit, nil if the call was not counted. It comes
	// from the leader and not from the state machine.
	Quota *Quota
}

// Outcome is the result of one operation.
type Outcome struct {
	Group string
	// Counters are the named keys with their new values, in the caller's order. Nil for Delete and
	// for operations on contributions.
	Counters []Counter
	// Contributions is the state after an operation on contributions, for each of
	// Operation.ContributionKeys.
	Contributions []Contribution
	// Applied is how much of each operand was applied, by key, if the operation has Bounds.Clamp.
	Applied map[string]int64
	// Expires maps each key in Counters to its expiry time in Unix milliseconds. Counters that
	// never expire are omitted.
	Expires map[string]int64
	// Deleted are the named keys that existed and were deleted, in the caller's order. Nil unless
	// the operation was Delete with keys.
	Deleted []string
	// DeletedCount is the number of counters removed by a Delete with All set. The keys are not
	// listed, because results are stored for retries and must not be much larger than their
	// requests.
	DeletedCount int
	// EndedHolds is the number of counters on which Confirm or Release ended the hold.
	EndedHolds int
	// Created is the number of counters that Set created. It is always 0 if Result.Replayed is set
	// or the cluster level is 1.
	Created int
	// Changed reports whether an operation with Keep has changed at least one counter. It is false
	// for all other operations.
	Changed bool
	// Refused is the error if this operation of an Independent mutation was refused.
	Refused *Error
}

// Hold is a change of one counter that is undone when the hold expires.
type Hold struct {
	ID  string
	Key string
	// Amount is the change that the hold made to the counter. It is negative for a decrease.
	Amount    int64
	ExpiresMs int64 // Unix time
}

// HoldPage is one page of a group's holds, in a stable order.
type HoldPage struct {
	Group    string
	Revision uint64
	Holds    []Hold
	More     bool   // there are holds after these
	Cursor   string // where the next page begins
	Quota    *Quota // see Reading.Quota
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
	// Expires maps each key in Counters to its expiry time in Unix milliseconds. Counters that
	// never expire are omitted.
	Expires map[string]int64
	// Contributions has one user's contribution to each of Counters, if they were asked for.
	Contributions []Contribution
	// Quota is what is left of the caller's call limit, nil if the call was not counted.
	Quota *Quota
}

// Value returns the value of a counter, or 0 if the reading does not have it.
func (r Reading) Value(key string) int64 {
	for _, one := range r.Counters {
		if one.Key == key {
			return one.Value
		}
	}
	return 0
}

// Contribution returns the user's contribution to a counter, or 0 if the reading does not have it.
func (r Reading) Contribution(key string) int64 {
	for _, one := range r.Contributions {
		if one.Key == key {
			return one.Value
		}
	}
	return 0
}

// GroupPage is one page of the list of groups, sorted bytewise by ID.
type GroupPage struct {
	// Revision is the revision at which the listing began. A page is not read atomically, so a
	// group that changed during the listing can have a greater ModRevision.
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
// the value stayed the same. A delete has one event for each key that existed. An event of the kind
// Confirm or Once changes nothing, and only watchers that ask for it get it.
type Event struct {
	Revision uint64
	Kind     Kind
	Expired  bool // the counter was deleted because it expired; only for Delete
	// HasPrevious and HasContribution say whether Previous and Contribution are known. Both are false
	// for a change that was applied below cluster level 10.
	HasPrevious, HasContribution bool

	Group  string
	Key    string
	Value  int64 // the new value; 0 for Delete
	Delta  int64 // how much of the operand was applied; 0 for Set and Delete
	User   string
	TimeMs int64  // log time of the mutation, Unix milliseconds
	Hold   string // the hold that made this change, or whose change was undone; "" for none
	// Contributor is the user whose contribution made this change or was undone, "" for none.
	Contributor string
	// Previous is the value that a Set or a Delete has replaced, or 0 if the counter did not exist.
	Previous int64
	// Contribution is the new value of Contributor's contribution, or 0 if the contribution has ended.
	Contribution int64
	// Amount is the change that a confirmed hold has made, negative for a decrease; only for Confirm.
	Amount int64
	// ID is the ID that the mutation has recorded; only for Once, which has no Key. In its revision,
	// such an event precedes the changes that the operations have made.
	ID string
}

// Anonymize removes what the event says about users, for a caller that may not see contributors.
func (e *Event) Anonymize() {
	e.User, e.Contributor, e.Contribution, e.HasContribution = "", "", 0, false
}
