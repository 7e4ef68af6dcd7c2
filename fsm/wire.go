package fsm

import (
	"hash/crc32"

	"tally/internal/encoding/wire"
)

// castagnoli is CRC-32C (RFC 3720, appendix B.4), which has hardware support.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// reader decodes commands, stored results and snapshots. They share the encodings of package wire
// with packed groups. Non-minimal varints are refused.
type reader struct{ wire.Reader[string] }

func newReader(text string) reader { return reader{wire.Reader[string]{Data: text}} }
