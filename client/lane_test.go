package client

// LaneRequestsMax is how many requests are in progress before calls must wait.
const LaneRequestsMax = laneRequestsMax

// LoneRetriesMax is how many retries are sent alone at once.
const LoneRetriesMax = loneRetriesMax
