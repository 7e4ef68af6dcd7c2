//go:build !unix

package hangup

// hasClosed reports false, because nodes run only on Unix.
func hasClosed(uintptr) bool { return false }
