package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"tally/internal/replication/logentry"
)

// The files of a series:
//
//	base-LAST-LAST-TIME-MARK.zst   the state after entry LAST
//	log-FIRST-LAST-TIME-MARK.zst   the entries FIRST to LAST
//	idle-LAST-TIME                 a marker: at TIME, LAST was still the newest entry
//	claim-NUMBER                   see claim.go
//
// Indexes have 16 digits. TIME is the log time at LAST, and MARK is a hash of that entry.
//
// Each object begins with a frame that "zstd -d" skips, and one Zstandard frame with a checksum
// follows:
//
//	 0             4             8          16               20
//	+-------------+-------------+----------+----------------+---------+
//	| 50 2a 4d 18 | 0c 00 00 00 | TALLYARC | version uint32 | content |
//	+-------------+-------------+----------+----------------+---------+
//
// The content of a base is a backup file. The content of a log object is its entries, as package
// logentry encodes them, and then the state hash at LAST as a uint64, or 0 if it is unknown. Numbers
// are big endian.
const (
	magic   = "\x50\x2a\x4d\x18\x0c\x00\x00\x00TALLYARC"
	version = 1

	headerBytes = len(magic) + 4
	hashBytes   = 8
	// logBytesMax is the largest log object that a reader accepts, compressed or not.
	logBytesMax = 64 << 20
	// windowBytes is the memory with which content is compressed.
	windowBytes = 1 << 20

	timeLayout = "20060102T150405.000Z"
)

// kind is a number, so that objects have no pointers for the garbage collector to scan.
type kind uint8

const (
	kindBase kind = iota + 1
	kindLog
	kindIdle
)

var kindNames = []string{kindBase: "base", kindLog: "log", kindIdle: "idle"}

// String implements fmt.Stringer.
func (k kind) String() string { return kindNames[k] }

// object is a file of a series, as its name describes it.
type object struct {
	kind        kind
	first, last uint64
	timeMs      int64
	mark        uint64
	bytes       int64
	storedMs    int64 // when the store received it, by the store's clock; 0 if unknown
}

// objectID is the part of an object that is in its name.
type objectID object

func (o object) id() objectID {
	o.bytes, o.storedMs = 0, 0
	return objectID(o)
}

// replaces reports whether no state from the base o on needs the other object.
func (o object) replaces(other object) bool {
	if other.kind == kindBase && other.last == o.last {
		return other.timeMs < o.timeMs
	}
	return other.last <= o.last
}

// pastMs returns the time of an object. If log time is in the future, the store's clock counts.
func (o object) pastMs(nowMs int64) int64 {
	if o.storedMs != 0 && o.timeMs > nowMs+clockSkewMax.Milliseconds() {
		return o.storedMs
	}
	return o.timeMs
}

func (o object) name() string {
	if o.kind == kindIdle {
		return fmt.Sprintf("%s-%016d-%s", o.kind, o.last, time.UnixMilli(o.timeMs).UTC().Format(timeLayout))
	}
	return fmt.Sprintf("%s-%016d-%016d-%s-%016x.zst", o.kind, o.first, o.last, time.UnixMilli(o.timeMs).UTC().Format(timeLayout), o.mark)
}

func (o object) end() Point { return pointAt(o.last, o.timeMs) }

// The names after their kind. In these shapes, # is a decimal digit and x a hexadecimal one. Regular
// expressions would take seconds for the names of a busy week.
const (
	objectShape = "################-################-########T######.###Z-xxxxxxxxxxxxxxxx.zst"
	markerShape = "################-########T######.###Z"
)

func beginsWithShape(text, shape string) bool {
	if len(text) < len(shape) {
		return false
	}
	for i := range len(shape) {
		c := text[i]
		fits := '0' <= c && c <= '9'
		switch shape[i] {
		case '#':
		case 'x':
			fits = fits || 'a' <= c && c <= 'f'
		default:
			fits = c == shape[i]
		}
		if !fits {
			return false
		}
	}
	return true
}

// parseName returns the object whose name is at the beginning of text, and the rest of the text.
func parseName(text string) (o object, rest string, ok bool) {
	word, text, _ := strings.Cut(text, "-")
	o.kind = kind(max(0, slices.Index(kindNames, word)))
	var first, last, stamp, mark string
	switch {
	case o.kind == kindIdle && beginsWithShape(text, markerShape):
		first, last, stamp, mark, rest = text[:16], text[:16], text[17:37], "0", text[len(markerShape):]
	case (o.kind == kindBase || o.kind == kindLog) && beginsWithShape(text, objectShape):
		first, last, stamp, mark, rest = text[:16], text[17:33], text[34:54], text[55:71], text[len(objectShape):]
	default:
		return object{}, "", false
	}
	at, err := time.Parse(timeLayout, stamp)
	o.timeMs = at.UnixMilli()
	// The shapes admit only numbers that fit.
	o.first, _ = strconv.ParseUint(first, 10, 64)
	o.last, _ = strconv.ParseUint(last, 10, 64)
	o.mark, _ = strconv.ParseUint(mark, 16, 64)
	return o, rest, err == nil && 0 < o.first && o.first <= o.last
}

// IsObject reports whether a file name is that of a base backup or a log object.
func IsObject(name string) bool {
	o, rest, ok := parseName(name)
	return ok && rest == "" && o.kind != kindIdle
}

// markOf identifies an entry. Its index and term are not enough: they repeat after a rollback.
func markOf(entry *raft.Log) uint64 { return xxhash.Sum64(appendEntry(nil, entry)) }

// appendEntry leaves out when the entry was appended, which nothing reads and which compresses badly.
func appendEntry(dst []byte, entry *raft.Log) []byte {
	return logentry.Append(dst, &raft.Log{Index: entry.Index, Term: entry.Term, Type: entry.Type, Data: entry.Data})
}

func appendHeader(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(append(dst, magic...), version)
}

// errVersion means that an object is intact, but this build cannot read it.
var errVersion = errors.New("use a newer tally")

func readHeader(from io.Reader) error {
	var header [headerBytes]byte
	if _, err := io.ReadFull(from, header[:]); err != nil || string(header[:len(magic)]) != magic {
		return errors.New("it does not begin like an object of an archive")
	}
	if found := binary.BigEndian.Uint32(header[len(magic):]); found != version {
		return fmt.Errorf("it has version %d, and this build reads version %d; %w", found, version, errVersion)
	}
	return nil
}

// newEncoder returns an encoder that starts no goroutines, and so takes at most one core.
func newEncoder(to io.Writer) (*zstd.Encoder, error) {
	return zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes))
}

// decompress checks the header of an object, and returns its content.
func decompress(from io.Reader) (io.ReadCloser, error) {
	if err := readHeader(from); err != nil {
		return nil, err
	}
	decoder, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8*windowBytes))
	if err != nil {
		return nil, err
	}
	return decoder.IOReadCloser(), nil
}

// encodeBase writes a base, whose content comes from write.
func encodeBase(to io.Writer, write func(io.Writer) error) error {
	if _, err := to.Write(appendHeader(nil)); err != nil {
		return err
	}
	encoder, err := newEncoder(to)
	if err != nil {
		return err
	}
	if err := write(encoder); err != nil {
		return err
	}
	return encoder.Close()
}

// encodeLog returns a log object. It appends to entries. hash is "" if it is unknown.
func encodeLog(encoder *zstd.Encoder, entries []byte, hash string) []byte {
	number, _ := strconv.ParseUint(hash, 16, 64) // 0 for ""
	return encoder.EncodeAll(binary.BigEndian.AppendUint64(entries, number), appendHeader(nil))
}

// logContent is a decoded log object.
type logContent struct {
	entries []raft.Log
	hash    string // of the state after the last entry, or ""
}

// decodeLog decodes a log object, and checks that it has what its name says.
func decodeLog(o object, data []byte) (logContent, error) {
	decoder, err := decompress(bytes.NewReader(data))
	if err != nil {
		return logContent{}, err
	}
	rest, err := io.ReadAll(io.LimitReader(decoder, logBytesMax+1))
	if err = errors.Join(err, decoder.Close()); err != nil {
		return logContent{}, err
	}
	if len(rest) > logBytesMax {
		return logContent{}, fmt.Errorf("it has more than %d bytes", logBytesMax)
	}
	c := logContent{entries: make([]raft.Log, 0, min(o.last-o.first+1, uint64(len(rest)/logentry.HeaderBytes)))}
	for index := o.first; index <= o.last; index++ {
		entry, after, ok := logentry.Decode(rest)
		if !ok || entry.Index != index {
			return logContent{}, fmt.Errorf("it lacks entry %d", index)
		}
		c.entries, rest = append(c.entries, entry), after
	}
	if len(rest) != hashBytes || markOf(&c.entries[len(c.entries)-1]) != o.mark {
		return logContent{}, errors.New("it does not end with the entry that its name says")
	}
	if hash := binary.BigEndian.Uint64(rest); hash != 0 {
		c.hash = fmt.Sprintf("%016x", hash)
	}
	return c, nil
}
