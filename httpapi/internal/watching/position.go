package watching

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// position is the point at which a watch resumes: a revision and a cluster tag, written as
// "702-5b1c22d9". The tag is needed because every new cluster starts at revision 1. If a cluster is
// replaced, the revision alone would not reveal that the client has missed changes. From cluster
// level 6 on, the tag is that of the revision's epoch, which also reveals a rollback.
type position struct {
	revision uint64
	cluster  clusterTag // 0 if the client has sent a revision only
}

// clusterTag is a hash of a cluster ID, or the tag of one of its epochs. It is 0 if the ID is unknown.
type clusterTag uint32

const clusterTagDigits = 8

// clusterTag returns the tag of the node's cluster.
func (s *Server) clusterTag() clusterTag {
	id := s.ClusterID()
	if id == "" {
		return 0
	}
	return clusterTag(xxhash.Sum64String(id))
}

// clusterUnknown returns the error for a cursor that names its cluster, on a node without a tag.
func clusterUnknown() *counter.Error {
	return counter.Errorf(counter.NoLeader, "this node does not know its cluster yet; watch on another node, or try again")
}

// parsePosition reads a position, or a revision alone. SetAfter appends to the text of its error.
func parsePosition(text string) (position, *counter.Error) {
	first, second, tagged := strings.Cut(text, "-")
	revision, failure := counter.ParseValue(first)
	valid := failure == nil && revision >= 0
	tag := uint64(0)
	if tagged {
		var err error
		tag, err = strconv.ParseUint(second, 16, 32)
		valid = valid && err == nil && len(second) == clusterTagDigits
	}
	if !valid {
		return position{}, counter.Errorf(counter.InvalidRequest, "%s is not a position; send \"cursor\" or \"revision\" of an earlier reply", hint.Shorten(text))
	}
	return position{revision: uint64(revision), cluster: clusterTag(tag)}, nil
}

func (p position) append(out []byte) []byte {
	out = strconv.AppendUint(out, p.revision, 10)
	if p.cluster == 0 {
		return out
	}
	return fmt.Appendf(out, "-%0*x", clusterTagDigits, uint32(p.cluster))
}
