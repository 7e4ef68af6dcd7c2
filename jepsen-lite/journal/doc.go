// Package journal records the committed log as each node applied it. The checkers compare every
// reply with it.
//
// A node appends one JSON line for each command that its state machine has applied, before the
// result leaves the process:
//
//	{"index":41,"term":3,"command":"AQEA...","revision":41,"values":[[7]]}
//	{"index":42,"term":3,"command":"AQEA...","code":"out_of_range","revision":42,"hash":{"index":42,"hash":"8b54..."}}
//
// The command is the unchanged log entry in base64. Revision, code, replayed, values and deleted
// are the result of the state machine: the new values and the deleted keys of each operation. The
// last line of each batch has the state hash. A Raft configuration has a line with the IDs of the
// members:
//
//	{"index":43,"term":3,"members":["n1","n2","n3"]}
//
// Two more kinds of lines say where the state comes from. Between them, no entry may be missing:
//
//	{"start":1234}                                   a process starts with an empty state; its ID
//	{"restored":{"index":1000,"hash":"37fd..."}}     a snapshot has replaced the state
//
// A process that restores a backup or recovers a survivor records that state, followed by:
//
//	{"newCluster":true}
//
// The file is not synced. It survives the end of the process, but it must not be on a disk with
// injected faults. A killed process may leave an incomplete line, which the next process's start
// line follows.
//
// Only nodes that are built with the tag jepsen write journals.
package journal
