// Package clustertest runs complete Tally nodes in one process and in virtual time. Raft, the
// ports between nodes and the HTTP handler are the real ones. The network and the disks are in
// memory, and tests make them fail.
//
//	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
//		leader := c.WaitLeader()
//		leader.Increase("live:1", "likes", 1)
//		leader.Crash()
//		c.WaitLeader()
//		...
//	})
//
// A cluster runs in one bubble of testing/synctest. Time stands still while any goroutine can
// run, so tests wait for conditions instead of sleeping, and hours of virtual time take seconds.
// The runtime still schedules goroutines in any order. So a seed repeats the faults of a run, but
// not its every step.
//
// Crash is a power loss: unsynced data is lost, connections break, and nothing that the old process
// still does has an effect. A node that calls Config.Fatal crashes in the same way.
//
// Methods that wait fail the test after a minute of virtual time. Call them on the goroutine of
// the test.
package clustertest
