package client

// LaneRequestsMax is how many requests are in progress before calls must wait.
const LaneRequestsMax = laneRequestsMax
