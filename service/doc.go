// Package service is the one door to a node. Every protocol decodes a request, calls a Service, and
// encodes the answer. Only this package checks permissions and the limits of a request: the names,
// the number of operations, the timeout, and the memory. It counts no calls, because the call limit
// of a user spans the cluster; the Backend does that.
//
// There are no later checks: a node trusts the requests that other nodes forward.
package service
