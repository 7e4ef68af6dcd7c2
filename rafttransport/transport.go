package rafttransport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/peer"
)

// RequestTimeout bounds one request to another node: connecting, if there is no idle connection,
// and then the request with its reply. A snapshot may take this long for each 256 KiB, and at least
// snapshotTimeoutMin. While a node does not answer, each request to it takes this long.
// Config.HeartbeatTimeout can extend the time for the request and its reply. An entry that is
// larger than partBytesMax extends it in proportion to its size.
const RequestTimeout = 2 * time.Second

// snapshotTimeoutMin is the minimum timeout for installing a snapshot. A follower writes, syncs and
// restores the snapshot before it replies, and a busy disk needs seconds for each step. If the
// leader stopped waiting, it would not learn that the follower has the snapshot. With a short log,
// it would send a newer one each time, forever.
const snapshotTimeoutMin = 30 * time.Second

// The kinds of streams that Raft uses; their numbers are part of the protocol.
const (
	libraryStreams peer.StreamKind = 1 // messages in the encoding of raft.NetworkTransport
	entriesStreams peer.StreamKind = 3 // AppendEntries in the encoding of this package
)

// Config configures a Transport. Every field is required. The functions are called concurrently,
// possibly before raft.NewRaft has returned.
type Config struct {
	// Demotes means that this node may turn voters into non-voters while it leads.
	Demotes bool
	Port    *peer.Port
	// LocalAddr is the address that Raft uses for this node.
	LocalAddr string
	// HeartbeatTimeout is Raft's heartbeat timeout. If it exceeds RequestTimeout, a request and its
	// reply may take this long. Operators raise it for slow disks, which also delay replies.
	HeartbeatTimeout time.Duration
	// CurrentTerm returns Raft's current term.
	CurrentTerm func() uint64
	// CommitIndex returns Raft's commit index.
	CommitIndex func() uint64
	// SnapshotEnd returns the index and the term of the last entry in the newest
	// snapshot that Raft has written or restored, 0 for none.
	SnapshotEnd func() (index, term uint64)
	// Voters returns the IDs of the voters in Raft's latest configuration.
	Voters func() []string
	// CandidateHasLeader reports whether Raft is a candidate, and still names a leader.
	CandidateHasLeader func() bool
	// HasEntry reports whether Raft's log has the entry.
	HasEntry func(index, term uint64) bool
	// CheckSnapshot returns an error if Raft must not install the snapshot from nodeID that ends at
	// index. It may block.
	CheckSnapshot func(nodeID string, index uint64) error
	// SendSnapshot is called when this node begins to send a snapshot that ends at index. The
	// transport calls end when the other node has installed the snapshot, or when the transfer has
	// failed.
	SendSnapshot func(index uint64) (end func())
	// ReplicatesTo reports whether this node is the leader of the term, and nodeID is a member.
	// With the ID of this node, it reports whether this node still leads the term.
	ReplicatesTo func(nodeID string, term uint64) bool
	Logger       hclog.Logger
}

// Transport sends Raft's requests to other nodes and delivers theirs to Raft.
type Transport struct {
	*raft.NetworkTransport // for votes and leadership transfers

	config     Config
	snapshots  *raft.NetworkTransport
	entries    *connections
	outages    outages
	requests   chan raft.RPC   // incoming requests, consumed by Raft
	delivering chan struct{}   // semaphore of capacity 1, held while Raft gets entries or a snapshot
	stalled    sync.Map        // raft.ServerID to the term in which its last entries timed out; see heartbeat
	ctx        context.Context // ends when the transport is closed
	cancel     context.CancelFunc
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New returns a transport that uses a port. Call it before Port.Serve. Raft closes the transport
// when it shuts down. Closing the port also closes the transport.
func New(config Config) *Transport {
	ctx, cancel := context.WithCancel(config.Port.Context())
	t := &Transport{
		config:     config,
		outages:    outages{logger: cmp.Or(config.Logger, hclog.NewNullLogger()), byNode: map[raft.ServerID]*outage{}},
		requests:   make(chan raft.RPC),
		delivering: make(chan struct{}, 1),
		ctx:        ctx,
		cancel:     cancel,
	}
	timeout := max(RequestTimeout, config.HeartbeatTimeout)
	t.entries = &connections{connect: t.connect, timeout: timeout, idle: make(map[raft.ServerID][]*connection)}
	t.NetworkTransport = t.newLibrary(timeout)
	t.snapshots = t.newLibrary(snapshotTimeoutMin)
	context.AfterFunc(ctx, func() { _ = t.Close() })
	config.Port.HandleStreams(libraryStreams, "raft", t.serveLibrary)
	config.Port.HandleStreams(entriesStreams, "entries", t.serveEntries)
	return t
}

// newLibrary returns a raft.NetworkTransport whose requests take at most timeout, except for large
// snapshots.
func (t *Transport) newLibrary(timeout time.Duration) *raft.NetworkTransport {
	library := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  dialer{transport: t, closed: make(chan struct{})},
		MaxPool:                 idleConnectionsMax,
		Timeout:                 timeout,
		Logger:                  t.config.Logger,
		MsgpackUseNewTimeFormat: true,
	})
	library.TimeoutScale = int(timeout/RequestTimeout) * raft.DefaultTimeoutScale
	return library
}

// Close implements raft.WithClose. The port stays open.
func (t *Transport) Close() error {
	t.cancel()
	t.entries.close()
	return errors.Join(t.NetworkTransport.Close(), t.snapshots.Close())
}

// InstallLocally passes a snapshot to this node's own Raft, and waits until it is installed.
func (t *Transport) InstallLocally(request *raft.InstallSnapshotRequest, data io.Reader) error {
	reply, ok := t.ask(request, data)
	if !ok {
		return raft.ErrTransportShutdown
	}
	if response, ok := reply.Response.(*raft.InstallSnapshotResponse); reply.Error == nil && (!ok || !response.Success) {
		return errors.New("the snapshot is of an earlier term")
	}
	return reply.Error
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		return t.recorded(id, heartbeatRequest, t.heartbeat(id, target, args, resp))
	}
	if err := t.waitUntilSendable(id, args); err != nil {
		return err
	}
	noBackoff := true
	for rest := args; rest != nil; {
		all := rest
		var part *raft.AppendEntriesRequest
		part, rest = splitRequest(all)
		part = limitCommitIndex(part)
		err := t.retryUntilReachable(id, args.Term, func() error {
			return t.recorded(id, entriesRequest, t.entries.send(id, t.address(id, target), part, resp))
		})
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.stalled.Store(id, args.Term)
		}
		if err != nil {
			return err // fail the whole request: Raft does not know that it was split
		}
		if !resp.Success {
			// Back off before retrying if any of the rejections asked for it.
			noBackoff = noBackoff && resp.NoRetryBackoff
			resp.NoRetryBackoff = noBackoff
			rest = skipStored(all, resp.LastLog)
		}
	}
	t.stalled.Delete(id)
	return nil
}

// recorded passes the result of a request to t.outages, and returns it.
func (t *Transport) recorded(id raft.ServerID, kind requestKind, err error) error {
	if t.ctx.Err() == nil { // otherwise this node is the one that stops
		t.outages.record(id, kind, err)
	}
	return err
}

// isHeartbeat reports whether a request is a heartbeat. The library sends heartbeats without the
// index of an entry, in parallel with the requests that replicate entries.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := retryStale(func() error { return t.NetworkTransport.RequestVote(id, t.route(id, target), args, resp) })
	return t.recorded(id, voteRequest, err)
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	t.forgetLeader(args)
	err := retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, t.route(id, target), args, resp) })
	return t.recorded(id, voteRequest, err)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryStale(func() error { return t.NetworkTransport.TimeoutNow(id, t.route(id, target), args, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	content := &snapshotData{Reader: data, begin: func() func() { return t.config.SendSnapshot(args.LastLogIndex) }}
	defer content.close()
	// Retrying is safe, because nothing is read from data while the node is unreachable.
	return t.retryUntilReachable(id, args.Term, func() error {
		return t.snapshots.InstallSnapshot(id, t.route(id, target), args, resp, content)
	})
}

// snapshotData is a snapshot that is being sent. It calls begin before the first read. When it is
// closed, it calls the function that begin returned.
type snapshotData struct {
	io.Reader
	begin func() (end func())
	end   func() // nil before the first read
}

func (d *snapshotData) Read(p []byte) (int, error) {
	if d.end == nil {
		d.end = d.begin()
	}
	return d.Reader.Read(p)
}

func (d *snapshotData) close() {
	if d.end != nil {
		d.end()
	}
}

// address returns a node's current address. It falls back to the address in the Raft configuration,
// which may be out of date.
func (t *Transport) address(id raft.ServerID, configured raft.ServerAddress) string {
	if addr, ok := t.config.Port.Resolve(string(id)); ok {
		return addr
	}
	return string(configured)
}

// connect opens a connection to a node. Every error is a peer.ErrNotSent.
func (t *Transport) connect(kind peer.StreamKind, id raft.ServerID, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	return t.config.Port.OpenStream(ctx, kind, string(id), addr)
}
