// Package memdisk is a disk in memory for tests with real Raft nodes. At a power loss it loses
// writes that were not synced. It fails, hangs or is slow when a test says so. It works in
// testing/synctest: nothing sleeps or waits while it holds a mutex.
//
// A Disk outlives the processes that use it. Open gives its stores to a new process. Writes of
// earlier processes have no effect from then on:
//
//	disk := memdisk.New()
//	store, err := storage.Assemble(disk.Open(), config) // a node starts
//	disk.Inject(storage.OpStoreLogs, memdisk.Fault{Hang: true})
//	disk.Crash()                                         // power loss
//	store, err = storage.Assemble(disk.Open(), config)   // it starts again
package memdisk
