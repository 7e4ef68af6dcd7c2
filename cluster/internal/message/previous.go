package message

import (
	"strings"

	"tally/counter"
	"tally/internal/replication/peer"
)

// Nodes of 0.23.0 send some reasons only as text. This file recognizes those texts, and can go when that
// release no longer has to run beside this one.

// IsRemoval reports whether a refusal says that the node id was removed.
func IsRemoval(refusal *peer.RefusedError, id string) bool {
	return refusal.Removed || strings.HasPrefix(refusal.Reason, id+" was removed from the cluster")
}

func addReason(err *counter.Error) {
	switch {
	case err.Code == counter.Overloaded && strings.HasPrefix(err.Detail, "very many holds or contributions of this group have expired"):
		err.Reason = counter.ReasonBacklog
	case err.Code == counter.StateFull && strings.HasSuffix(err.Detail, "--prefix-bytes-max"):
		err.Reason = counter.ReasonQuota
	}
}
