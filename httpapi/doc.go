// Package httpapi serves the HTTP API. It decodes requests into the types of package counter, calls
// package service, and encodes its answers and errors. It decides nothing about counters or
// permissions and never retries. Only this package imports echo.
//
//	routes.go          the whole API: who may call what, and which function handles it
//	call.go            the steps that every request takes
//	counters.go        reads and changes of counters
//	console.go         the web page of package console
//	server.go          the listener and its connections
//	internal/decode    the bodies of requests
//	internal/encode    the bodies of replies and errors
//	internal/watching  long polls and streams
//	internal/original  the server API of Tencent Cloud Chat
package httpapi
