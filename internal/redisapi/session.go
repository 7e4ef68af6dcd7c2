package redisapi

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/redisapi/internal/script"
)

// session is the state that a connection keeps between commands.
type session struct {
	id        int64
	connected time.Time
	protocol  version
	database  int
	stale     bool // READONLY was sent
	// asksOneSentinel marks a library that asks only the first Sentinel that accepts its connection.
	asksOneSentinel bool

	authenticated bool           // caller.Principal is valid
	caller        service.Caller // its RequestID is the name from CLIENT SETNAME
	token         string
	refusedToken  error // why token was refused

	signedIn         bool // a token was accepted, even if it is no longer valid
	strangerCommands int  // number of commands received while signedIn was false
}

// strangerCommandsMax is how many commands a client can send until a token is accepted.
const strangerCommandsMax = 16

// isStranger reports whether the client needs a token and has never sent a valid one.
func (s *session) isStranger() bool { return !s.authenticated && !s.signedIn }

// countCommand returns an error if a client has sent too many commands without signing in.
func (s *session) countCommand() error {
	if !s.isStranger() {
		return nil
	}
	if s.strangerCommands++; s.strangerCommands > strangerCommandsMax {
		return counter.Errorf(counter.Unauthenticated, "too many commands without a valid token; connect again, and begin with AUTH <token>")
	}
	return nil
}

// AUTH [user] token
func (p *pipeline) auth(a []string) error {
	return cmp.Or(p.signIn(a), p.ok())
}

// signIn authenticates with the arguments of AUTH. It ignores the user name, because the token
// identifies the user.
func (p *pipeline) signIn(a []string) error {
	if len(a) > 2 {
		return errors.New("AUTH takes a token, or a user and a token")
	}
	if p.server.config.Authenticate == nil {
		return nil // a program keeps the password of its old Redis when it gets the new address
	}
	if a[len(a)-1] == "" { // authenticate does not check an empty token
		return counter.Errorf(counter.Unauthenticated, "the token is empty; send AUTH <token>")
	}
	p.token = strings.Clone(a[len(a)-1]) // a copy, so that the received text can be freed
	if p.authenticate(); !p.authenticated {
		p.token = "" // otherwise each further byte from the client would cost a verification
		return p.refusedToken
	}
	p.signedIn = true
	p.checkMemory()
	return nil
}

// authenticate checks the token again, because it can expire and its key can be removed. If the
// token is no longer valid, the connection ends after the next replies, so that connection pools
// sign in again.
func (p *pipeline) authenticate() {
	if p.server.config.Authenticate == nil {
		p.authenticated, p.caller.Principal = true, identity.Principal{Role: identity.RoleAdmin}
		return
	}
	if p.token == "" {
		return
	}
	principal, err := p.server.config.Authenticate(p.token)
	if p.authenticated && err != nil {
		p.closed, p.farewell = true, cmp.Or(p.farewell, err)
	}
	p.authenticated, p.caller.Principal, p.refusedToken = err == nil, principal, err
}

// HELLO [2 | 3 [AUTH user token] [SETNAME name]]
func (p *pipeline) hello(a []string) error {
	protocol := p.protocol
	if len(a) > 0 {
		if a[0] != "2" && a[0] != "3" {
			return &replyError{"NOPROTO", "", "only the versions 2 and 3 of the protocol are supported"}
		}
		protocol = version(a[0][0] - '0')
		a = a[1:]
	}
	for len(a) > 0 {
		var err error
		switch option := strings.ToUpper(a[0]); {
		case option == "AUTH" && len(a) > 2:
			err, a = p.signIn(a[1:3]), a[3:]
		case option == "SETNAME" && len(a) > 1:
			err, a = p.setName(a[1]), a[2:]
		default:
			err = errors.New("HELLO does not take " + quote(a[0]))
		}
		if err != nil {
			return err
		}
	}
	if !p.authenticated {
		return counter.Errorf(counter.Unauthenticated, "send a token: HELLO 2 AUTH default <token>")
	}
	p.protocol = protocol
	p.out = appendEach(p.protocol.appendMap(p.out, 7), "server", "tally", "version", script.RedisVersion, "proto")
	p.out = appendInt(appendText(appendInt(p.out, max(2, int64(p.protocol))), "id"), p.id)
	p.out = appendArray(appendEach(p.out, "mode", "standalone", "role", "master", "modules"), 0)
	return nil
}

// ok appends the reply OK. Like any reply, it is removed if the command returns an error.
func (p *pipeline) ok() error {
	p.out = appendStatus(p.out, "OK")
	return nil
}

func (p *pipeline) quit([]string) error {
	p.halt(errors.New("the connection has ended with QUIT"))
	p.farewell = nil
	return p.ok()
}

// setName names the connection. The name is recorded as the request ID of its changes.
func (p *pipeline) setName(name string) error {
	if !service.ValidRequestID(name) {
		return fmt.Errorf("a name has at most %d visible ASCII characters and no spaces", counter.RequestIDBytesMax)
	}
	p.caller.RequestID = strings.Clone(name)
	return nil
}

// client handles the CLIENT subcommands that client libraries send when they connect.
func (p *pipeline) client(a []string) error {
	switch strings.ToUpper(a[0]) {
	case "ID":
		p.out = appendInt(p.out, p.id)
	case "GETNAME":
		if p.caller.RequestID == "" {
			p.out = p.protocol.appendNull(p.out)
			break
		}
		p.out = appendText(p.out, p.caller.RequestID)
	case "SETNAME":
		if len(a) != 2 {
			return errors.New("CLIENT SETNAME takes a name")
		}
		return cmp.Or(p.setName(a[1]), p.ok())
	case "SETINFO":
		if len(a) == 3 && strings.EqualFold(a[1], "LIB-NAME") {
			p.asksOneSentinel = strings.HasPrefix(a[2], "Lettuce")
		}
		return p.ok()
	default:
		return errors.New("CLIENT " + quote(a[0]) + " is not supported; use ID, GETNAME, SETNAME or SETINFO")
	}
	return nil
}

// command answers clients that ask for descriptions of the commands, which are optional.
func (p *pipeline) command(a []string) error {
	if len(a) > 0 && strings.EqualFold(a[0], "COUNT") {
		p.out = appendInt(p.out, int64(len(p.server.engine.commands)))
		return nil
	}
	p.out = appendArray(p.out, 0)
	return nil
}

func (p *pipeline) selectDatabase(a []string) error {
	database, err := parseDatabase(a[0])
	if err != nil {
		return err
	}
	p.database = database
	return p.ok()
}

// READONLY and READWRITE
func readStale(stale bool) func(*pipeline, []string) error {
	return func(p *pipeline, _ []string) error {
		p.stale = stale
		return p.ok()
	}
}
