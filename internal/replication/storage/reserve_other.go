//go:build !linux

package storage

// reserveDisk does nothing.
func reserveDisk(string, int64) {}
