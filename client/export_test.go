package client

// Limits of the queue.
const (
	EagerRequests = eagerRequests
	RequestsMax   = requestsMax
)
