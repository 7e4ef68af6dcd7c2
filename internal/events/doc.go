// Package events contains the packages that keep committed changes for watchers, in memory and on disk,
// that compute timelines from them, and that keep the results of live queries current.
//
// They may import counter and the subjects replication, state, overload, monitoring and encoding.
package events
