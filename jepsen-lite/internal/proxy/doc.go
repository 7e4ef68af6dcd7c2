// Package proxy is a TCP proxy that behaves like a bad network between two nodes. It delays, slows
// down, stalls and resets connections, and opens additional ones. It does not interpret the data.
package proxy
