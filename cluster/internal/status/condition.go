package status

// Condition says how well a node can serve its clients. The values are labels of a metric, so never
// rename one.
type Condition string

const (
	Well       Condition = "well"
	Slow       Condition = "slow"        // it serves, but its disk is much slower than those of a majority
	Unready    Condition = "unready"     // it fails a readiness check for a reason that no other condition names
	CatchingUp Condition = "catching_up" // its linearizable reads fail
	CutOff     Condition = "cut_off"     // it has had no link to a leader for several seconds
	Stopping   Condition = "stopping"    // it is about to stop
	Hung       Condition = "hung"        // its disk does not answer, and a majority can serve without it
)

// Conditions lists all of them.
var Conditions = []Condition{Well, Slow, Unready, CatchingUp, CutOff, Stopping, Hung}

// IsUnusable reports whether the node's clients must move to another node, because waiting is unlikely
// to help.
func (c Condition) IsUnusable() bool { return c == Hung || c == CutOff }
