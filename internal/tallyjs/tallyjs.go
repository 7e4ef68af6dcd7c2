// Package tallyjs embeds /tally.js: the HTML elements, and the parts of the JavaScript client that
// they need, as one module. The bundle is committed, so the program contains no bundler.
package tallyjs

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"errors"
	"fmt"
)

//go:generate go run ./bundle ../../sdk/js/src tally.min.js

//go:embed tally.min.js
var bundle string

// Script is the module, as text and compressed.
type Script struct{ Plain, Gzip []byte }

// New returns the script of a node. needsTokens says whether visitors must become guests.
func New(needsTokens bool) (Script, error) {
	plain := fmt.Appendf(nil, "const NEEDS_TOKENS = %t;\n%s", needsTokens, bundle)
	compressed, err := compress(plain)
	return Script{Plain: plain, Gzip: compressed}, err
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
