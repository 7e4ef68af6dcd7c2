// Package overload contains the packages that keep too many requests, connections or watchers from
// harming a node: queues, rate limits and shares of the CPU time.
//
// They may import counter and the subject monitoring.
package overload
