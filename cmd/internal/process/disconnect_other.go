//go:build !linux

package process

// disconnect does nothing. The system closes the sockets when the process ends.
func disconnect() {}
