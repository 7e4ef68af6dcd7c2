package storage

import (
	"encoding/binary"

	"github.com/hashicorp/raft"
)

// Commands have their own checksum (Config.Verify). The only other entries with data are the
// cluster's configurations. They are stored with a checksum in Extensions, which Raft stores and
// sends with the entry, but does not use:
//
//	Extensions   CRC-32C of Data, uint32, big-endian
const configurationChecksumBytes = 4

// withChecksums returns entries with a checksum added to each configuration entry. It does not
// modify its argument.
func withChecksums(entries []*raft.Log) []*raft.Log {
	stored := entries
	for i, entry := range entries {
		if entry.Type != raft.LogConfiguration || len(entry.Extensions) > 0 {
			continue
		}
		if &stored[0] == &entries[0] {
			stored = append([]*raft.Log(nil), entries...)
		}
		sealed := *entry
		sealed.Extensions = binary.BigEndian.AppendUint32(nil, castagnoli(entry.Data))
		stored[i] = &sealed
	}
	return stored
}

// verify returns an error if an entry is damaged.
func (s *logStore) verify(entry *raft.Log) error {
	// No checksum covers the type, so damage could turn a command into a no-op, which Raft would
	// skip. Only commands and configurations have data.
	if len(entry.Data) > 0 && entry.Type != raft.LogCommand && entry.Type != raft.LogConfiguration {
		return damaged("log entry %d has data, but its type is %v", entry.Index, entry.Type)
	}
	if entry.Type == raft.LogConfiguration && len(entry.Extensions) == configurationChecksumBytes &&
		binary.BigEndian.Uint32(entry.Extensions) != castagnoli(entry.Data) {
		return damaged("log entry %d: the configuration's CRC-32C is wrong", entry.Index)
	}
	if s.guard.config.Verify == nil {
		return nil
	}
	if err := s.guard.config.Verify(entry); err != nil {
		return damaged("log entry %d: %v", entry.Index, err)
	}
	return nil
}
