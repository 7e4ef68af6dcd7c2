// Package peer implements communication between nodes. A single port carries request-reply calls,
// and raw streams for other packages such as rafttransport. Each connection begins with a handshake
// in which both nodes send a [Hello].
//
//	accept.go / conn.go      connections from and to other nodes, with their limits
//	names.go                 the last good addresses of host names
//	tls.go                   TLS, if it is on: both nodes show certificates
//	handshake.go, hello.go   hellos: each node says what it is, and may refuse the other
//	call.go                  calls: link.go -> outgoing.go -> frame.go -> incoming.go
//	stream.go                streams: the connection belongs to another package
//
// No call or stream data is read until both nodes have accepted each other. Without TLS, anyone who
// can reach the port can change the cluster.
//
// [Definite] reports whether a failed call certainly had no effect. Callers use it to decide
// whether a forwarded command is safe to retry. The port itself never retries a call, and stores
// nothing.
//
// A port runs one goroutine to accept connections, one to watch the TLS files, and one to read each
// connection. Call connections also have goroutines for dialing and writing, and each lookup has
// one. Close waits for all of them.
package peer
