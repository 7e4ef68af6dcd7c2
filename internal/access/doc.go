// Package access contains the packages that decide what a caller may do. Package identity authenticates
// callers and evaluates rules, and package service checks each request before it reaches the node.
//
// They may import counter and the subjects events, state, overload, system, monitoring and encoding.
// They must not import cluster or fsm.
package access
