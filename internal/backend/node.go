// Package backend describes the node behind package service. Unlike the released interfaces, Node
// can grow. adapter.go serves programs that implement those.
package backend

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/internal/draft"
	"tally/internal/query"
)

// Node is all that the service asks of a node. cluster.Node implements and describes the methods.
type Node interface {
	core
	bulks
	renewals
	reads
	groupReads
	contributions
	queries
	transactions
}

// The parts of a Node that a program's backend can have. All released interfaces have core. A new
// method needs a new part, because no program has it.
type (
	core interface {
		Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error)
		List(ctx context.Context, prefix, after string, limit int, counters bool) (counter.GroupPage, error)
	}
	bulks interface {
		ProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error)
	}
	renewals interface {
		TryProposeAll(ctx context.Context, mutations []*counter.Mutation) (_ []counter.Result, _ []*counter.Error, backlog bool)
	}
	reads interface {
		Read(ctx context.Context, caller counter.Caller, group string, keys []string, stale bool) (counter.Reading, error)
		Holds(ctx context.Context, caller counter.Caller, group, after string, limit int) (counter.HoldPage, error)
	}
	groupReads interface {
		ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error)
	}
	contributions interface {
		ReadContributions(ctx context.Context, caller counter.Caller, group string, keys []string, user string, stale bool) (counter.Reading, error)
		Contributors(ctx context.Context, caller counter.Caller, name counter.Name, q counter.RankQuery, stale bool) (counter.RankPage, error)
		FindContributions(ctx context.Context, user, after string, limit int) (counter.NamePage, error)
		DeclareRanking(ctx context.Context, r counter.Ranking) error
		Rankings(ctx context.Context) ([]counter.RankingStatus, error)
		Ranking(ctx context.Context, caller counter.Caller, name string, q counter.RankQuery, stale bool) (counter.RankPage, error)
	}
	queries interface {
		Query(ctx context.Context, caller counter.Caller, parts []query.Part, stale bool) (query.Reply, error)
		RankingStamps() query.Stamps
	}
	transactions interface {
		CanTransact(ctx context.Context) (bool, error)
		Transact(ctx context.Context, t *draft.Transaction) ([]byte, error)
		CountKeys(ctx context.Context, stale bool) ([counter.RedisDatabases]counter.KeyCount, error)
	}
)

// The released interfaces cannot get these methods, so their callers ask for them at run time.
// Package server makes sure that its node has them.
type (
	// Addresses complements httpapi.Backend. cluster.Node describes the method.
	Addresses interface{ Addresses() counter.Cluster }
	// Restores complements service.Epochs. fsm.Machine describes the method.
	Restores interface{ SkipRestore(position uint64) uint64 }
)

// Classify returns the *counter.Error in err, or nil if err is nil. It logs any other error as a bug.
func Classify(logger hclog.Logger, requestID string, err error) *counter.Error {
	if known, ok := errors.AsType[*counter.Error](err); err == nil || ok && known != nil {
		return known
	}
	logger.Error("a request failed with an unexpected internal error; this is a bug, so please report it", "request_id", requestID, "error", err)
	return Bug(requestID)
}

// Bug returns the error for a request that met a bug in the server.
func Bug(requestID string) *counter.Error {
	err := counter.Errorf(counter.Internal, "the server has a bug; its log has the details")
	if requestID != "" {
		err.Detail += " under this request ID"
	}
	return err
}
