package decode

import (
	"net"
	"strings"
	"unicode"

	"tally/counter"
	"tally/internal/hint"
)

// peerAddrBytesMax is the longest peer address: a DNS name has at most 253 bytes.
const peerAddrBytesMax = 260

// MemberBody reads {"id": "n4", "peerAddr": "10.0.0.4:9101", "voter": true}. The
// default of voter is true.
func (b *Body) MemberBody() (counter.NewMember, *counter.Error) {
	member := counter.NewMember{Voter: true}
	err := b.Object(func(name []byte) (err *counter.Error) {
		switch string(name) {
		case "id":
			member.ID, err = b.Text("id")
		case "peerAddr":
			member.PeerAddr, err = b.Text("peerAddr")
		case "voter":
			member.Voter, err = b.boolean("voter")
		default:
			err = UnknownField(name, "id", "peerAddr", "voter")
		}
		return err
	})
	if err != nil {
		return member, err
	}
	if err := counter.CheckNodeID(member.ID); err != nil {
		return member, err
	}
	return member, checkPeerAddr(member.PeerAddr)
}

// LeaderBody reads {"id": "n2"}. Without a body the ID is "": any other voter.
func (b *Body) LeaderBody() (string, *counter.Error) {
	if b.Len() == 0 {
		return "", nil
	}
	var id string
	err := b.Object(func(name []byte) (err *counter.Error) {
		if string(name) != "id" {
			return UnknownField(name, "id")
		}
		id, err = b.Text("id")
		return err
	})
	if err != nil {
		return "", err
	}
	return id, counter.CheckNodeID(id)
}

// LevelBody reads {"hold": true}. Without a body, hold is false.
func (b *Body) LevelBody() (hold bool, err *counter.Error) {
	if b.Len() == 0 {
		return false, nil
	}
	err = b.Object(func(name []byte) (err *counter.Error) {
		if string(name) != "hold" {
			return UnknownField(name, "hold")
		}
		hold, err = b.boolean("hold")
		return err
	})
	return hold, err
}

func checkPeerAddr(addr string) *counter.Error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || !IsDigits(port) || len(addr) > peerAddrBytesMax || strings.ContainsFunc(addr, unicode.IsControl) {
		return counter.Errorf(counter.InvalidRequest, "%s is not a peer address; send the host and port at which the other nodes reach it, such as \"10.0.0.4:9101\"", hint.Shorten(addr)).WithParam("peerAddr")
	}
	return nil
}
