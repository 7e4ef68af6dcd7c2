// Package script runs Lua 5.1 as Redis does, within limits. A script reaches nothing but the
// commands that its caller offers, and leaves nothing behind.
//
// The parser is that of gopher-lua. The rest is here, because it must give the results of Redis and
// count its work: see docs/decisions/0014-transactions.md.
//
//	script.go                     parses and caches scripts
//	statement.go, expression.go   compile the syntax tree to closures
//	machine.go, call.go           run a script, and count
//	value.go, table.go            values and their operators
//	library.go                    the global functions, and the table "table"
//	string.go, pattern.go         the table "string"
//	math.go, json.go              the tables "math", "bit" and "cjson"
//	redis.go                      the table "redis", and the conversion of replies
package script

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/yuin/gopher-lua/parse"
)

// chunkName is the name of a script in error messages, as in Redis.
const chunkName = "user_script"

// Script is a compiled script. It is immutable.
type Script struct {
	SHA, Source string
	// ReadOnly means that the first line has the flag no-writes.
	ReadOnly bool

	main  *function
	bytes int // at least the memory that it takes
}

// SHA returns the name of a script.
func SHA(source string) string {
	sum := sha1.Sum([]byte(source))
	return hex.EncodeToString(sum[:])
}

func compile(source string) (s *Script, err error) {
	defer func() { // the compiler panics with errors
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%v", reason)
		}
	}()
	s = &Script{SHA: SHA(source), Source: source}
	if strings.HasPrefix(source, "#!") {
		line, _, _ := strings.Cut(source, "\n")
		if err := s.parseShebang(line); err != nil {
			return nil, err
		}
		source = source[len(line):]
	}
	chunk, err := parse.Parse(strings.NewReader(source), chunkName)
	if err != nil {
		return nil, err
	}
	c := compiler{scope: &scope{code: new(code), hasDots: true}, visible: map[string]*variable{}}
	c.body = c.sequence(chunk)
	s.main, s.bytes = &function{code: c.code}, entryBytes+3*len(s.Source)+c.bytes // the constants are copies
	return s, nil
}

// parseShebang reads a line such as "#!lua flags=no-writes,allow-stale".
func (s *Script) parseShebang(line string) error {
	words := strings.Fields(line)
	if words[0] != "#!lua" {
		return errors.New("the only engine is #!lua")
	}
	for _, word := range words[1:] {
		flags, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return errors.New("#!lua takes only flags=")
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				s.ReadOnly = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
			default:
				return fmt.Errorf("the flag %.40q is unknown", flag)
			}
		}
	}
	return nil
}

const (
	// CacheBytesMax limits the memory of a Cache: the sources and the compiled code.
	CacheBytesMax = 16 << 20
	entryBytes    = 512 // for a script without code, and its place in the maps
)

// Cache keeps compiled scripts. If it is full, it forgets some at random. The zero value is ready,
// and safe for concurrent use.
type Cache struct {
	mu       sync.RWMutex
	bySHA    map[string]*Script
	bySource map[string]*Script
	bytes    int
}

// Find returns the script with the given SHA, or nil.
func (c *Cache) Find(sha string) *Script {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.bySHA[strings.ToLower(sha)]
}

// Load returns the script with the given source. It compiles the script if necessary.
func (c *Cache) Load(source string) (*Script, error) {
	c.mu.RLock()
	s := c.bySource[source]
	c.mu.RUnlock()
	if s != nil {
		return s, nil
	}
	s, err := compile(strings.Clone(source))
	if err != nil {
		return nil, fmt.Errorf("Error compiling script (new function): %.200s", strings.TrimSpace(err.Error()))
	}
	c.add(s)
	return s, nil
}

func (c *Cache) add(s *Script) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bySHA == nil {
		c.bySHA, c.bySource = map[string]*Script{}, map[string]*Script{}
	}
	if c.bySHA[s.SHA] != nil {
		return
	}
	c.bytes += s.bytes
	for _, old := range c.bySHA {
		if c.bytes <= CacheBytesMax {
			break
		}
		delete(c.bySHA, old.SHA)
		delete(c.bySource, old.Source)
		c.bytes -= old.bytes
	}
	c.bySHA[s.SHA], c.bySource[s.Source] = s, s
}

// Flush forgets all scripts.
func (c *Cache) Flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySHA, c.bySource, c.bytes = nil, nil, 0
}
