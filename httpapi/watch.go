package httpapi

import (
	"bytes"
	"net/http"

	"tally/counter"
	"tally/httpapi/internal/watching"
	"tally/internal/system/nonblock"
)

// watchRoute adapts a kind of watch to the route table.
func watchRoute(start func(*watching.Call) (watching.Replier, *counter.Error)) func(*call) *counter.Error {
	return func(c *call) (err *counter.Error) {
		if err := c.admitWatch(); err != nil {
			return err
		}
		request := c.watchCall()
		if c.watchReply, err = start(&request); err != nil {
			return err
		}
		if c.watchReply == nil { // HEAD
			return c.reply(http.StatusOK, nil)
		}
		c.status = http.StatusOK
		return nil
	}
}

// openSocket turns the connection into a WebSocket. The caller's token comes in its first message.
func (c *call) openSocket() (err *counter.Error) {
	if err := c.handler.cors.admitSocket(c.w.Header(), c.r); err != nil {
		return err
	}
	c.locate()
	request := c.watchCall()
	request.Gate = c.conn.socketGate()
	if c.watchReply, err = request.OpenSocket(); err == nil {
		c.status = http.StatusSwitchingProtocols
	}
	return err
}

// watchCall returns the request for package watching.
func (c *call) watchCall() watching.Call {
	q := &c.query
	request := watching.Call{
		Server: c.handler.watching, W: c.w, R: c.r, Caller: &c.caller, Body: c.body,
		Query: q.watch, Group: c.group, Keys: q.keys, Prefix: q.prefix, Cursor: q.cursor, Quoted: q.quoted,
	}
	if one := c.conn; one != nil {
		request.Pacer, request.Socket, request.Hijacked = &one.pacer, nonblock.Under(one.Conn.Conn), one.remove
		request.SetBusy, request.Pin = one.setBusy, one.pin
	}
	return request
}

// EncodeEvents is the watch.Config.Encode of the hub. It encodes events as they are in
// replies, separated by commas. The hub keeps the result for all watchers.
func EncodeEvents(events []counter.Event) []byte {
	var scratch [512]byte // encode here and copy, so the hub retains no spare capacity
	return bytes.Clone(watching.AppendEvents(scratch[:0], events, false))
}
