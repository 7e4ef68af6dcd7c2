// Package quota limits the memory of the groups under a prefix, and decides which writes a full
// prefix or a full state still accepts.
//
//	setting -> Rules    which prefixes of a group ID have a quota, and how large it is
//	fsm     -> Totals   every node adds up the charges of each prefix as it applies entries
//	write   -> Guard    the leader refuses a write that adds entries where there is no room
//
// No result of the state machine depends on the totals, so nodes with different quotas still reach
// the same state.
package quota
