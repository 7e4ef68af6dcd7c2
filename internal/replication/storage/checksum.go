package storage

import (
	"encoding/binary"
	"hash/crc32"
	"runtime/debug"

	"github.com/hashicorp/raft"
)

// Each entry is stored with a checksum in Extensions, which Raft stores but does not use:
//
//	 0         1                5
//	+---------+----------------+
//	| version | CRC-32C uint32 |     of index uint64, term uint64, type byte and data; big endian
//	| 1       |                |
//	+---------+----------------+
//
// Release 0.9.0 ignores these five bytes, and keeps them with their entry. Its own entries have no
// extensions, except for configurations, which have the four bytes of a CRC-32C of their data.
const (
	checksumVersion = 1
	checksumBytes   = 1 + crc32.Size
)

var castagnoliTable = crc32.MakeTable(crc32.Castagnoli)

func castagnoli(data []byte) uint32 { return crc32.Checksum(data, castagnoliTable) }

// checksummedHeaderBytes is the size of index, term and type.
const checksummedHeaderBytes = 17

// entryChecksum returns the checksum of an entry. It overwrites scratch, which a caller can use for
// a whole batch.
func entryChecksum(entry *raft.Log, scratch *[checksummedHeaderBytes]byte) uint32 {
	binary.BigEndian.PutUint64(scratch[:], entry.Index)
	binary.BigEndian.PutUint64(scratch[8:], entry.Term)
	scratch[16] = byte(entry.Type)
	return crc32.Update(castagnoli(scratch[:]), castagnoliTable, entry.Data)
}

// withChecksums returns copies of entries with checksums. An entry from a node of release 0.9.0 may
// have one already. If that is wrong, it stays, so that reading the entry fails.
func withChecksums(entries []*raft.Log) []*raft.Log {
	stored, copies := make([]*raft.Log, len(entries)), make([]raft.Log, len(entries))
	sums, scratch := make([]byte, 0, checksumBytes*len(entries)), new([checksummedHeaderBytes]byte)
	for i, entry := range entries {
		copies[i], stored[i] = *entry, &copies[i]
		if checksumMatches(entry) {
			sums = binary.BigEndian.AppendUint32(append(sums, checksumVersion), entryChecksum(entry, scratch))
			copies[i].Extensions = sums[len(sums)-checksumBytes : len(sums) : len(sums)]
		}
	}
	return stored
}

// checksumMatches reports whether an entry has a correct checksum, or none.
func checksumMatches(entry *raft.Log) bool {
	switch sum := entry.Extensions; len(sum) {
	case 0:
		return true
	case crc32.Size:
		return entry.Type == raft.LogConfiguration && binary.BigEndian.Uint32(sum) == castagnoli(entry.Data)
	case checksumBytes:
		return sum[0] == checksumVersion && binary.BigEndian.Uint32(sum[1:]) == entryChecksum(entry, new([checksummedHeaderBytes]byte))
	}
	return false
}

// readVerified reads an entry, and returns an error if it is damaged. It removes the checksum, so
// that Raft gets the entry as it has stored it. verify is Config.Verify.
func readVerified(log raft.LogStore, index uint64, entry *raft.Log, verify func(*raft.Log) error) (err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	if err := log.GetLog(index, entry); err != nil {
		return err
	}
	// In an entry without a checksum, damage could turn a command into a no-op, which Raft would
	// skip. Only commands and configurations have data.
	if len(entry.Data) > 0 && entry.Type != raft.LogCommand && entry.Type != raft.LogConfiguration {
		return damaged("log entry %d has data, but its type is %v", index, entry.Type)
	}
	if !checksumMatches(entry) {
		return damaged("log entry %d: its CRC-32C is wrong", index)
	}
	entry.Extensions = nil
	if verify == nil {
		return nil
	}
	if err := verify(entry); err != nil {
		return damaged("log entry %d: %v", index, err)
	}
	return nil
}
