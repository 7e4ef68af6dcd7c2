package decode

import (
	"cmp"
	"net"
	"strings"
	"unicode"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// peerAddrBytesMax is the longest peer address: a DNS name has at most 253 bytes.
const peerAddrBytesMax = 260

// MemberBody reads {"id": "n4", "peerAddr": "10.0.0.4:9101", "voter": true}. The
// default of voter is true.
func (b *Body) MemberBody() (counter.NewMember, *counter.Error) {
	member := counter.NewMember{Voter: true}
	err := b.Record(Optional("id", &member.ID, b.Text), Optional("peerAddr", &member.PeerAddr, b.Text), Optional("voter", &member.Voter, b.Boolean))
	return member, cmp.Or(err, counter.CheckNodeID(member.ID), checkPeerAddr(member.PeerAddr))
}

// LeaderBody reads {"id": "n2"}. Without a body the ID is "": any other voter.
func (b *Body) LeaderBody() (id string, err *counter.Error) {
	if b.Len() == 0 {
		return "", nil
	}
	if b.IsEmptyObject() { // an unset variable produces it, too
		return "", counter.Errorf(counter.InvalidRequest, `the field "id" is missing; to transfer leadership to any other voter, send no body, or null instead of {}`).WithParam("id")
	}
	err = b.Record(Optional("id", &id, b.Text))
	return id, cmp.Or(err, counter.CheckNodeID(id))
}

// LevelBody reads {"hold": true}. Without a body, hold is false.
func (b *Body) LevelBody() (hold bool, err *counter.Error) {
	if b.Len() > 0 {
		err = b.Record(Optional("hold", &hold, b.Boolean))
	}
	return hold, err
}

func checkPeerAddr(addr string) *counter.Error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || !IsDigits(port) || len(addr) > peerAddrBytesMax || strings.ContainsFunc(addr, unicode.IsControl) {
		return counter.Errorf(counter.InvalidRequest, "%s is not a peer address; send the host and port at which the other nodes reach it, such as \"10.0.0.4:9101\"", hint.Shorten(addr)).WithParam("peerAddr")
	}
	return nil
}
