//go:build !linux

package process

// RelaxTimers does nothing on this system.
func RelaxTimers() {}
