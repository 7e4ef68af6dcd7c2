package rafttransport

import "time"

// A follower learns of a commit from the leader's next request. Without further writes, the library
// sends that request only after its commit timeout, and the follower's reads and watches would wait
// as long. A pipeline therefore sends a commit notice, which is a request without entries.

const (
	// commitNoticeDelay is the time between a follower's reply and the notice. Raft needs a part of it
	// to count the reply. A caller's next write often arrives within it, and makes the notice needless.
	commitNoticeDelay = 500 * time.Microsecond
	// commitNoticeEntriesMax is the most entries after which a notice is sent. More entries are a sign
	// of many callers, whose next entries come soon. Notices would cost them a tenth of their throughput.
	commitNoticeEntriesMax = 4
)

// planNotice schedules or cancels the notice, after the follower has accepted a number of entries.
func (p *pipeline) planNotice(entries int) {
	switch {
	case entries > commitNoticeEntriesMax:
		p.notice.Stop()
	case entries > 0:
		p.notice.Reset(commitNoticeDelay)
	}
}

// announceCommit sends the commit index, if it is news for the follower.
//
// The follower commits no entry that the leader has not committed. The notice names the last entry
// that was sent, so the follower rejects it unless its log equals the leader's up to that entry.
// limitCommitIndex keeps the index at or below that entry. The index itself comes from Raft, and send
// checks afterwards that the term has not ended, so it cannot be the commit index of a later leader.
func (p *pipeline) announceCommit() {
	select {
	case p.sending <- struct{}{}:
		defer func() { <-p.sending }()
	default:
		return // Raft's own request has the news
	}
	if p.ctx.Err() != nil || p.last == nil {
		return
	}
	notice := *p.last.request
	notice.PrevLogEntry, notice.PrevLogTerm = lastEntry(&notice)
	notice.Entries, notice.LeaderCommitIndex = nil, p.transport.config.CommitIndex()
	if min(notice.LeaderCommitIndex, notice.PrevLogEntry) > p.last.request.LeaderCommitIndex {
		_ = p.send(&notice) // Raft's next request fails for the same reason
	}
}
