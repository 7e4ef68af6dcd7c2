package main

import (
	"bufio"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"syscall"
	"time"

	"tally/bench/internal/offer"
)

// lineBytesMax is the longest Redis reply.
const lineBytesMax = 1024

// viewer writes prepared bytes to its connection. The client of net/http would need more CPU than
// the nodes.
type viewer struct {
	protocol
	crowd  *crowd
	node   int // index in Addrs
	source *net.TCPAddr
	tls    *tls.Config // nil without TLS

	tcp       *net.TCPConn // nil while it is not connected
	conn      net.Conn     // tcp, or TLS over it
	responses *bufio.Reader
}

// greet connects before the measurement. A browser keeps only the TLS session.
func (v *viewer) greet() error {
	r := v.send(v.greeting, time.Now().Add(v.crowd.Patience))
	if v.crowd.Browsers {
		v.disconnect()
	}
	return r.err
}

func (v *viewer) tap() response {
	deadline := time.Now().Add(v.crowd.Patience)
	if v.preflight != nil {
		if r := v.send(v.preflight, deadline); r.outcome != offer.Done {
			r.outcome = offer.Refused // the change was not sent
			return r
		}
		v.preflight = nil
	}
	if v.crowd.Browsers {
		return v.send(withKey(v.request), deadline)
	}
	return v.send(v.request, deadline)
}

// send connects if necessary, and makes one attempt.
func (v *viewer) send(request []byte, deadline time.Time) response {
	if v.tcp == nil || v.tcp.SetDeadline(deadline) != nil || !isOpen(v.tcp) {
		v.disconnect()
		if err := v.connect(deadline); err != nil {
			v.disconnect()
			return response{outcome: offer.Refused, err: err}
		}
	}
	r := v.exchange(request)
	if r.closes {
		v.disconnect()
	}
	return r
}

func (v *viewer) exchange(request []byte) response {
	if _, err := v.conn.Write(request); err != nil {
		return broken(err)
	}
	return v.read(v.responses)
}

func (v *viewer) connect(deadline time.Time) error {
	addrs, dialer := v.crowd.Addrs, net.Dialer{LocalAddr: v.source, Deadline: deadline, KeepAlive: -1}
	conn, err := dialer.Dial("tcp", addrs[v.node])
	if errors.Is(err, syscall.ECONNREFUSED) && len(addrs) > 1 { // a load balancer would choose any other node
		v.node = (v.node + 1 + rand.IntN(len(addrs)-1)) % len(addrs)
		conn, err = dialer.Dial("tcp", addrs[v.node])
	}
	if err != nil {
		return err
	}
	v.tcp, v.conn = conn.(*net.TCPConn), conn
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if v.tls != nil {
		encrypted := tls.Client(conn, v.tls)
		if err := encrypted.Handshake(); err != nil {
			return err
		}
		v.conn = encrypted
	}
	v.responses = bufio.NewReaderSize(v.conn, lineBytesMax)
	if v.signIn == nil {
		return nil
	}
	return v.exchange(v.signIn).err
}

func (v *viewer) disconnect() {
	if v.tcp != nil {
		_ = v.tcp.Close()
		v.tcp = nil
	}
}

// isOpen reports whether the node has left an idle connection open. A browser notices that, too, so
// a closed one must not cause an unknown outcome.
func isOpen(tcp *net.TCPConn) (open bool) {
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_, err := syscall.Read(int(fd), make([]byte, 1))
			open = errors.Is(err, syscall.EAGAIN)
		})
	}
	return open
}
