// Package tallyjs embeds /tally.js: the HTML elements, and the parts of the JavaScript client that
// they need, as one module. The bundle is committed, so the program contains no bundler.
package tallyjs

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"sync"

	"github.com/klauspost/compress/gzip" // its output is smaller than that of compress/gzip
)

//go:generate go run ./bundle ../../../sdk/js/src tally.min.js

//go:embed tally.min.js
var bundle string

// Script is the module, as text and compressed.
type Script struct{ Plain, Gzip []byte }

// Settings are what a node tells the elements about itself.
type Settings struct {
	// NeedsTokens means that visitors must become guests.
	NeedsTokens bool
	// LikesCreateCounters means that a like button is shown before its counter exists.
	LikesCreateCounters bool
}

// Scripts compresses each script only once. The zero value is ready for concurrent use.
type Scripts struct {
	mu   sync.Mutex
	made map[Settings]Script
}

// For returns the script of a node with these settings.
func (s *Scripts) For(settings Settings) (Script, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if script, ok := s.made[settings]; ok {
		return script, nil
	}
	plain := fmt.Appendf(nil, "const SETTINGS = { needsTokens: %t, likesCreateCounters: %t };\n%s",
		settings.NeedsTokens, settings.LikesCreateCounters, bundle)
	compressed, err := compress(plain)
	if err != nil {
		return Script{}, err
	}
	if s.made == nil {
		s.made = make(map[Settings]Script)
	}
	s.made[settings] = Script{Plain: plain, Gzip: compressed}
	return s.made[settings], nil
}

func compress(plain []byte) ([]byte, error) {
	var out bytes.Buffer
	writer, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = writer.Write(plain)
	err = errors.Join(err, writer.Close())
	return out.Bytes(), err
}
