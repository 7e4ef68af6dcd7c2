package decode

import (
	"cmp"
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
	return member, cmp.Or(err, counter.CheckNodeID(member.ID), checkPeerAddr(member.PeerAddr))
}

// LeaderBody reads {"id": "n2"}. Without a body the ID is "": any other voter.
func (b *Body) LeaderBody() (string, *counter.Error) {
	if b.Len() == 0 {
		return "", nil
	}
	id, err := onlyField(b, "id", b.Text)
	return id, cmp.Or(err, counter.CheckNodeID(id))
}

// LevelBody reads {"hold": true}. Without a body, hold is false.
func (b *Body) LevelBody() (hold bool, err *counter.Error) {
	if b.Len() == 0 {
		return false, nil
	}
	return onlyField(b, "hold", b.boolean)
}

// onlyField reads an object that can have one field.
func onlyField[T any](b *Body, field string, read func(string) (T, *counter.Error)) (value T, err *counter.Error) {
	err = b.Object(func(name []byte) (err *counter.Error) {
		if string(name) != field {
			return UnknownField(name, field)
		}
		value, err = read(field)
		return err
	})
	return value, err
}

func checkPeerAddr(addr string) *counter.Error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || !IsDigits(port) || len(addr) > peerAddrBytesMax || strings.ContainsFunc(addr, unicode.IsControl) {
		return counter.Errorf(counter.InvalidRequest, "%s is not a peer address; send the host and port at which the other nodes reach it, such as \"10.0.0.4:9101\"", hint.Shorten(addr)).WithParam("peerAddr")
	}
	return nil
}
