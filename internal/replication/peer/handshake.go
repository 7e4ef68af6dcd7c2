package peer

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// refusal classifies a failed handshake. It is used as a metric label.
type refusal string

const (
	refusedGarbage    refusal = "garbage"    // another protocol; closed without an answer
	refusedIncomplete refusal = "incomplete" // no complete hello in time, or the connection ended
	refusedTLS        refusal = "tls"        // no TLS, or a certificate that is not accepted
	refusedBusy       refusal = "busy"       // too many pending handshakes; closed without an answer
	refusedKind       refusal = "kind"       // a stream that this node does not serve
	refusedCluster    refusal = "cluster"    // another cluster ID
	refusedNodeID     refusal = "node_id"    // not the node that was expected, or no node ID
	refusedAdmit      refusal = "admit"      // Config.Admit returned an error
	refusedByRemote   refusal = "by_remote"  // the other node refused this one
)

// refusals returns all refusal classes, so that their metrics can be initialized to zero.
func refusals() []refusal {
	return []refusal{
		refusedTLS, refusedGarbage, refusedIncomplete, refusedBusy, refusedKind,
		refusedCluster, refusedNodeID, refusedAdmit, refusedByRemote,
	}
}

// handshakeError describes a failed handshake.
type handshakeError struct {
	class refusal
	cause error // a *RefusedError if one node refused the other
}

func (e *handshakeError) Error() string { return e.cause.Error() }
func (e *handshakeError) Unwrap() error { return e.cause }

// handshake is the exchange of hellos on one connection.
type handshake struct {
	*conn
	self Hello
	kind StreamKind
}

// client runs the handshake on the side that dialed. If nodeID is not empty, the peer must have
// that ID. If the other node's hello was received, it is returned even with an error.
func (h *handshake) client(nodeID string) (Hello, error) {
	if err := h.authenticate(); err != nil {
		return Hello{}, err
	}
	if err := h.send(typeHello, h.self.appendTo(nil)); err != nil {
		return Hello{}, err
	}
	reply, err := h.await(typeAccepted, nodeID)
	if err != nil {
		return Hello{}, unanswered(err)
	}
	remote, err := decodeHello(reply.body)
	if err != nil {
		return Hello{}, &handshakeError{refusedGarbage, err}
	}
	if h.kind == kindIdentify {
		if !h.certified(remote.NodeID) {
			return Hello{}, &handshakeError{refusedTLS, &RefusedError{NodeID: remote.NodeID, Reason: h.wrongCertificate(remote.NodeID)}}
		}
		return remote, nil
	}
	if err := h.check(remote); err != nil {
		return remote, err
	}
	// Report the hello before comparing IDs, so that nodes that have swapped addresses still find
	// each other.
	h.port.config.OnHello(remote)
	if nodeID != "" && remote.NodeID != nodeID {
		return remote, h.refuse(refusedNodeID, remote.NodeID,
			fmt.Sprintf("the node at this address is %s, but %s was expected", remote.NodeID, nodeID))
	}
	return remote, h.send(typeConfirmed, nil)
}

// server runs the handshake on the side that accepted the connection.
func (h *handshake) server() (Hello, error) {
	if err := h.authenticate(); err != nil {
		return Hello{}, err
	}
	first, err := h.receive()
	if err != nil {
		return Hello{}, err
	}
	h.kind = first.kind
	if first.typ != typeHello {
		return Hello{}, outOfOrder(first)
	}
	remote, err := decodeHello(first.body)
	if err != nil {
		return Hello{}, &handshakeError{refusedGarbage, err}
	}
	if !h.port.serves(h.kind) {
		return remote, h.refuse(refusedKind, remote.NodeID,
			fmt.Sprintf("this node does not serve streams of kind %d", h.kind))
	}
	if h.kind == kindIdentify {
		if claim := h.port.config.Claim; claim != nil && h.inOtherCluster(remote) && h.certified(remote.NodeID) {
			h.self.Claim = claim(remote)
		}
		return remote, h.send(typeAccepted, h.self.appendTo(nil))
	}
	if err := h.check(remote); err != nil {
		return remote, err
	}
	if err := h.send(typeAccepted, h.self.appendTo(nil)); err != nil {
		return remote, err
	}
	if last, err := h.await(typeConfirmed, remote.NodeID); err != nil {
		return remote, err
	} else if last.kind != h.kind || len(last.body) != 0 {
		return remote, outOfOrder(last)
	}
	h.port.config.OnHello(remote)
	return remote, nil
}

// await receives the answer of a node to this node's hello. It must be of the wanted type.
func (h *handshake) await(wanted messageType, nodeID string) (message, error) {
	m, err := h.receive()
	switch {
	case err != nil || m.typ == wanted:
		return m, err
	case m.typ == typeRefused || m.typ == typeRemoved:
		return m, refusedBy(nodeID, m)
	case m.typ == typeOutdated:
		return m, h.outdatedBy(m)
	}
	return m, outOfOrder(m)
}

// authenticate performs the TLS handshake, if TLS is enabled. It must run before any message is
// decoded.
func (h *handshake) authenticate() error {
	if h.tls == nil {
		return nil
	}
	if err := h.tls.Handshake(); err != nil {
		return tlsFailure(err)
	}
	return nil
}

// certified reports whether the other node's certificate is for this node ID.
func (h *handshake) certified(nodeID string) bool {
	return h.tls == nil || h.port.config.Alias.certifies(h.tls.ConnectionState().PeerCertificates[0], nodeID)
}

// wrongCertificate returns the reason for refusing a node that is not certified.
func (h *handshake) wrongCertificate(nodeID string) string {
	wanted := "its own node ID"
	if alias := h.port.config.Alias; alias != nil {
		wanted = alias.names(nodeID)
	}
	return fmt.Sprintf("%s shows %s; give it a certificate with %s as DNS name", nodeID, describeNames(h.tls.ConnectionState().PeerCertificates[0]), wanted)
}

func (h *handshake) inOtherCluster(remote Hello) bool {
	return h.self.ClusterID != "" && remote.ClusterID != "" && h.self.ClusterID != remote.ClusterID
}

// check decides whether to accept the other node. If not, it sends a refusal and returns an error.
func (h *handshake) check(remote Hello) error {
	switch config := &h.port.config; {
	case remote.NodeID == "":
		return h.refuse(refusedNodeID, "", "the hello has no node ID")
	case !h.certified(remote.NodeID):
		return h.refuse(refusedTLS, remote.NodeID, h.wrongCertificate(remote.NodeID))
	case h.inOtherCluster(remote):
		if config.OnOtherCluster != nil {
			config.OnOtherCluster(remote)
		}
		return h.refuse(refusedCluster, remote.NodeID, fmt.Sprintf(
			"%s belongs to cluster %s and %s to cluster %s; check the peer addresses, or start the one in the wrong cluster with an empty data directory; "+
				"after a restore, stop the node of the old cluster, and set its data aside",
			h.self.NodeID, h.self.ClusterID, remote.NodeID, remote.ClusterID))
	case config.Admit == nil:
		return nil
	}
	err := h.port.config.Admit(remote)
	switch {
	case errors.Is(err, ErrOutdated):
		return h.refuseOutdated(remote.NodeID, err.Error())
	case errors.Is(err, ErrRemoved):
		_ = h.send(typeRemoved, encodeReason(err.Error())) // the connection is about to be closed anyway
		return &handshakeError{refusedAdmit, &RefusedError{NodeID: remote.NodeID, Reason: err.Error()}}
	case err != nil:
		return h.refuse(refusedAdmit, remote.NodeID, err.Error())
	}
	return nil
}

// refuse sends the reason to the other node and returns it as an error.
func (h *handshake) refuse(class refusal, nodeID, reason string) error {
	// Ignore the error: the connection is about to be closed anyway.
	_ = h.send(typeRefused, encodeReason(reason))
	return &handshakeError{class, &RefusedError{NodeID: nodeID, Reason: reason}}
}

// refuseOutdated refuses a node whose data is an older copy. The message includes this node's
// hello, because the other node marks its data as unusable only if the refusal comes from its own
// cluster.
func (h *handshake) refuseOutdated(nodeID, reason string) error {
	_ = h.send(typeOutdated, h.self.appendTo(encodeReason(reason)))
	return &handshakeError{refusedAdmit, &RefusedError{NodeID: nodeID, Reason: reason}}
}

// outdatedBy handles a message sent by refuseOutdated. It disregards the claim if the sender fails
// this node's admission checks, because the sender's own data may be outdated.
func (h *handshake) outdatedBy(m message) error {
	reason, remote, err := decodeOutdated(m.body)
	if err != nil {
		return &handshakeError{refusedGarbage, err}
	}
	if err := h.check(remote); err != nil {
		return err
	}
	return &handshakeError{refusedByRemote, &RefusedError{
		NodeID: remote.NodeID, ByRemote: true, Reason: reason,
		Outdated: h.self.ClusterID != "" && h.self.ClusterID == remote.ClusterID,
	}}
}

func (h *handshake) send(typ messageType, body []byte) error {
	data, err := message{typ: typ, kind: h.kind, body: body}.encode()
	if err != nil {
		return err
	}
	if _, err := h.conn.Write(data); err != nil {
		return &handshakeError{refusedIncomplete, err}
	}
	return nil
}

func (h *handshake) receive() (message, error) {
	m, err := readMessage(h.conn)
	switch {
	case err == nil:
		return m, nil
	case isAlert(err): // with TLS 1.3, a client learns only here that its certificate is refused
		return m, tlsFailure(err)
	case errors.Is(err, errGarbage):
		return m, &handshakeError{refusedGarbage, err}
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return m, &handshakeError{refusedIncomplete, fmt.Errorf("the connection ended before a complete hello: %w", err)}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return m, timedOut(err)
	}
	return m, &handshakeError{refusedIncomplete, err}
}

// timedOut describes a handshake that has passed its deadline, in whichever step.
func timedOut(err error) error {
	return &handshakeError{refusedIncomplete, fmt.Errorf(
		"timed out waiting for the other node (%w); check its --peer-addr and the network, "+
			"and if it is far away, raise --heartbeat-timeout, --election-timeout and --leader-lease-timeout", err)}
}

// unanswered adds troubleshooting advice to err if the peer closed the connection after the hello.
func unanswered(err error) error {
	failed, ok := errors.AsType[*handshakeError](err)
	if !ok || failed.class != refusedIncomplete || errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return &handshakeError{refusedIncomplete, fmt.Errorf(
		"%w; check that this is the --peer-addr of a node, and start all nodes with the --peer-tls flags, or none", failed.cause)}
}

func refusedBy(nodeID string, m message) error {
	reason, err := decodeReason(m.body)
	if err != nil {
		return &handshakeError{refusedGarbage, err}
	}
	return &handshakeError{refusedByRemote, &RefusedError{NodeID: nodeID, ByRemote: true, Reason: reason, Removed: m.typ == typeRemoved}}
}

func outOfOrder(m message) error {
	return &handshakeError{refusedGarbage, fmt.Errorf("%w: unexpected message of type %d and kind %d", errGarbage, m.typ, m.kind)}
}
