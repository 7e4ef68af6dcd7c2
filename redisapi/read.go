package redisapi

import (
	"slices"

	"tally/counter"
)

// readGroups returns counters of groups at one revision, all counters if keys is nil.
//
// A read is linearizable, unless the client has sent READONLY. The first of several consecutive
// reads waits until this node has applied everything that was acknowledged when they arrived.
// The others then read its state directly.
func (p *pipeline) readGroups(groups []string, keys ...string) ([]counter.Reading, error) {
	readings, err := p.server.service.ReadGroups(p.server.ctx, &p.caller, groups, keys, p.stale, p.current)
	if err != nil {
		return nil, err
	}
	p.current = p.current || !p.stale
	return readings, nil
}

func (p *pipeline) read(group string, keys ...string) (counter.Reading, error) {
	readings, err := p.readGroups([]string{group}, keys...)
	if err != nil {
		return counter.Reading{}, err
	}
	return readings[0], nil
}

func (p *pipeline) get(a []string) error { return p.hget([]string{a[0], plainKey}) }

func (p *pipeline) hget(a []string) error {
	reading, err := p.read(a[0], a[1])
	p.appendCounter(&reading, a[1])
	return err
}

// appendCounter appends the value of a counter, or null if it does not exist.
func (p *pipeline) appendCounter(reading *counter.Reading, key string) {
	for _, c := range reading.Counters {
		if c.Key == key {
			p.out = appendValue(p.out, c.Value)
			return
		}
	}
	p.out = p.protocol.appendNull(p.out)
}

func (p *pipeline) hmget(a []string) error {
	keys := a[1:]
	reading, err := p.read(a[0], slices.Compact(slices.Sorted(slices.Values(keys)))...)
	p.out = appendArray(p.out, len(keys))
	for _, key := range keys {
		p.appendCounter(&reading, key)
	}
	return err
}

func (p *pipeline) mget(a []string) error {
	readings, err := p.readGroups(a, plainKey)
	p.out = appendArray(p.out, len(readings))
	for i := range readings {
		p.appendCounter(&readings[i], plainKey)
	}
	return err
}

func (p *pipeline) hgetall(a []string) error {
	reading, err := p.read(a[0])
	p.out = p.protocol.appendMap(p.out, len(reading.Counters))
	for _, c := range reading.Counters {
		p.out = appendValue(appendText(p.out, c.Key), c.Value)
	}
	return err
}

func (p *pipeline) hlen(a []string) error {
	reading, err := p.read(a[0])
	p.out = appendInt(p.out, int64(len(reading.Counters)))
	return err
}

func (p *pipeline) hexists(a []string) error {
	reading, err := p.read(a[0], a[1])
	p.out = appendInt(p.out, int64(len(reading.Counters)))
	return err
}

func (p *pipeline) exists(a []string) error {
	readings, err := p.readGroups(a)
	existing := 0
	for i := range readings {
		existing += min(1, len(readings[i].Counters))
	}
	p.out = appendInt(p.out, int64(existing))
	return err
}

func (p *pipeline) ttl(a []string) error  { return p.remaining(a[0], 1000) }
func (p *pipeline) pttl(a []string) error { return p.remaining(a[0], 1) }

// remaining replies with the time until a key expires, -1 if it never does, and -2 if the key does
// not exist.
func (p *pipeline) remaining(group string, unitMs int64) error {
	reading, err := p.read(group)
	remaining := int64(-1)
	if expiresMs := reading.Expires[plainKey]; expiresMs != 0 {
		remaining = max(0, expiresMs-p.server.config.Now().UnixMilli()+unitMs/2) / unitMs
	} else if len(reading.Counters) == 0 {
		remaining = -2
	}
	p.out = appendInt(p.out, remaining)
	return err
}
