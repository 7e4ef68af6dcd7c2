// Package monitoring contains the packages that describe a node to its operator: metrics, health
// findings, the busiest callers and the use of memory.
//
// They may import counter, and no other subject.
package monitoring
