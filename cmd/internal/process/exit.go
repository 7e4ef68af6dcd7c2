package process

import "os"

// Exit disconnects the process from the network, and then ends it like os.Exit.
//
// Exiting alone is not enough. A thread that waits for a frozen volume cannot be killed, and Linux
// closes the sockets of a process only when its last thread has ended. Until then, the ports would
// accept connections that nobody answers.
func Exit(code int) {
	disconnect()
	os.Exit(code)
}
