package redisapi

import (
	"errors"
	"strings"
)

// Commands with which libraries explore a server when they connect. A program that fits Tally must
// not raise the alert about unsupported commands because of them.

// channelOfStackExchange is where StackExchange.Redis listens for a master that another of its clients
// has chosen. Nothing is ever published there.
const channelOfStackExchange = "__Booksleeve_MasterChanged"

// cluster answers as a Redis without cluster mode. Libraries such as rueidis compare the text.
func (p *pipeline) cluster([]string) error {
	return errors.New("This instance has cluster support disabled")
}

// MODULE LIST
func (p *pipeline) module(a []string) error {
	if len(a) != 1 || !strings.EqualFold(a[0], "LIST") {
		return &replyError{"ERR", "command", "Tally has no modules; only MODULE LIST is supported"}
	}
	p.out = appendArray(p.out, 0)
	return nil
}
