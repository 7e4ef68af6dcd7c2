package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
)

// lostMajority returns advice if the voters that still have their data are no majority. A node
// without data does not know the voters, and repeats the advice of a node that does.
func (p *Peers) lostMajority(ctx context.Context, answers []initialAnswer) *string {
	var lost []string
	for _, answer := range answers {
		if !p.Raft.Bootstrapped() && len(answer.info.Members) > 0 && answer.info.Lost != "" {
			return &answer.info.Lost
		}
		old, found := p.memberAt(answer.member.PeerAddr)
		empty := answer.err == nil && len(answer.info.Members) == 0
		if found && old.Suffrage == raft.Voter && empty && answer.hello.NodeID != string(old.ID) {
			lost = append(lost, string(old.ID))
		}
	}
	voters := len(p.Raft.Voters())
	if len(lost) == 0 || voters-len(lost) > voters/2 {
		return nil
	}
	var unlisted []string
	for _, server := range p.Raft.Servers() {
		if address := string(server.Address); string(server.ID) != p.Raft.ID && !slices.Contains(p.List.Addresses, address) {
			unlisted = append(unlisted, address)
		}
	}
	advice := fmt.Sprintf("the data of %s is lost, and the other voters are no majority; bring it back, or %s",
		strings.Join(lost, " and "), recoveryAdvice(p.Exchange.Self(), slices.Concat(answers, p.askPeers(ctx, unlisted))))
	return &advice
}

// recoveryAdvice names the survivor with the newest log, which has every committed entry that any
// survivor has (Raft paper, section 5.4.1). It names none while a log cannot be compared.
func recoveryAdvice(self message.NodeInfo, answers []initialAnswer) string {
	survivors := []message.NodeInfo{self}
	var unknown []string
	for _, answer := range answers {
		switch hasData := len(answer.info.Members) > 0; {
		case answer.err != nil || hasData && answer.info.LastTerm == 0:
			unknown = append(unknown, answer.member.PeerAddr)
		case hasData:
			survivors = append(survivors, answer.info)
		}
	}
	const advice = `stop all nodes and run "tally recover" on `
	if len(unknown) > 0 {
		return fmt.Sprintf("%sthe node with the newest log; to learn which that is, start %s with --peers", advice, strings.Join(unknown, " and "))
	}
	newest := slices.MaxFunc(survivors, func(a, b message.NodeInfo) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex), cmp.Compare(b.ID, a.ID))
	})
	return fmt.Sprintf("%s%s, which has the newest log (term %d, entry %d)", advice, newest.ID, newest.LastTerm, newest.LastIndex)
}
