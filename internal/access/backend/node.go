// Package backend describes the node behind package service.
package backend

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/internal/state/draft"
	"tally/internal/state/query"
)

// Node is all that the service asks of a node. cluster.Node implements and describes the methods.
type Node interface {
	Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error)
	List(ctx context.Context, prefix, after string, limit int, counters bool) (counter.GroupPage, error)
	ProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error)
	TryProposeAll(ctx context.Context, mutations []*counter.Mutation) (_ []counter.Result, _ []*counter.Error, backlog bool)
	Read(ctx context.Context, caller counter.Caller, group string, keys []string, stale bool) (counter.Reading, error)
	Holds(ctx context.Context, caller counter.Caller, group, after string, limit int) (counter.HoldPage, error)
	ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error)
	ReadContributions(ctx context.Context, caller counter.Caller, group string, keys []string, user string, stale bool) (counter.Reading, error)
	Contributors(ctx context.Context, caller counter.Caller, name counter.Name, q counter.RankQuery, stale bool) (counter.RankPage, error)
	FindContributions(ctx context.Context, user, after string, limit int) (counter.NamePage, error)
	DeclareRanking(ctx context.Context, r counter.Ranking) error
	Rankings(ctx context.Context) ([]counter.RankingStatus, error)
	Ranking(ctx context.Context, caller counter.Caller, name string, q counter.RankQuery, stale bool) (counter.RankPage, error)
	Query(ctx context.Context, caller counter.Caller, parts []query.Part, stale bool) (query.Reply, error)
	RankingStamps() query.Stamps
	CanTransact(ctx context.Context, stale bool) (bool, error)
	Transact(ctx context.Context, t *draft.Transaction) ([]byte, error)
	CountKeys(ctx context.Context, stale bool) ([counter.RedisDatabases]counter.KeyCount, error)
}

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
