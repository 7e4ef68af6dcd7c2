package httpapi

import (
	"tally/counter"
	"tally/internal/encoding/hint"
)

// clusterHeader names the node's cluster in a reply, and the cluster that the client expects in a
// request. With it, a client that has endpoints of two clusters uses only one of them.
const clusterHeader = "X-Tally-Cluster"

// origin is the cluster of this node.
type origin struct {
	id       string
	restored bool
	header   []string // the value of clusterHeader, which all replies share
}

// knownOrigin returns nil until the node knows its cluster.
func (h *Handler) knownOrigin() *origin {
	if known := h.origin.Load(); known != nil || h.config.Origin == nil {
		return known
	}
	id, restored := h.config.Origin()
	if id == "" {
		return nil
	}
	known := &origin{id: id, restored: restored, header: []string{id}}
	if restored {
		known.header[0] += "; restored"
	}
	h.origin.Store(known)
	return known
}

// admitCluster names the cluster in the reply, and refuses a request for another cluster. A node that
// serves no clients around a restore names no cluster, because clients would choose it and stay with it.
func (c *call) admitCluster() *counter.Error {
	own := c.handler.knownOrigin()
	var refusal *counter.Error
	if refuse := c.handler.config.Refuse; refuse != nil {
		refusal = refuse()
	}
	if own != nil && refusal == nil {
		c.w.Header()[clusterHeader] = own.header
	}
	for _, wanted := range c.r.Header[clusterHeader] {
		if own == nil { // the request could wait for the leader of any cluster
			return counter.Errorf(counter.NoLeader, "this node serves no cluster yet; use another node, or try again")
		}
		if wanted != own.id {
			if refusal != nil {
				return refusal
			}
			if replaces := c.handler.config.Replaces; replaces != nil && replaces(wanted) { // the client may follow
				c.w.Header().Set(clusterHeader, own.header[0]+" from "+wanted)
			}
			return counter.Errorf(counter.WrongCluster, "this node belongs to cluster %s, not to %s; give the client the endpoints of one cluster", own.id, hint.Shorten(wanted)).WithParam(clusterHeader)
		}
	}
	return nil
}

// markRemoved returns e, or a copy that says that this node will never have a leader again.
func (h *Handler) markRemoved(e *counter.Error) *counter.Error {
	if e.Code != counter.NoLeader || h.config.Removed == nil || !h.config.Removed() {
		return e
	}
	marked := *e // callers that waited together share e
	marked.Removed = true
	return &marked
}
