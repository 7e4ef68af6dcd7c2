// Package httpapi serves the HTTP API. It decodes requests into the types of package
// counter, asks a Backend, and encodes its answers and errors. It decides nothing about
// counters and never retries. Only this package imports echo.
//
//	routes.go       the whole API: who may call what, and which function handles it
//	call.go         the steps that every request takes
//	body.go         reads a body; decode.go decodes its JSON; changebody.go and
//	                watchbody.go have the fields of requests
//	counters.go     reads and changes of counters
//	watch.go        starts a watch; watchreply.go, poll.go and stream.go reply to it
//	watchcursor.go  what a watch of several groups resumes from
//	original.go     the server API of Tencent Cloud Chat
//	problem.go      errors
//	console.go      the web page of package console
//	server.go       the listener and its connections
//
// The only state kept between requests is the metrics and each connection's long-poll pacer.
package httpapi
