package service_test

import (
	"testing"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/access/service"
)

// TestTenantStoresNoMoreInTheMergeGroupThanInItsOwn tries every batch of up to four operations.
func TestTenantStoresNoMoreInTheMergeGroupThanInItsOwn(t *testing.T) {
	s, _ := open(t, service.Config{})
	tenant := &service.Caller{Principal: verified(t, nil, identity.Claims{Role: identity.RoleService, Groups: []string{"own", counter.MergeGroup}})}
	once := func(group, id string, ms int64) counter.Operation {
		return counter.Operation{Kind: counter.Once, Group: group, ID: id, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: ms}}
	}
	one := []counter.Counter{{Key: "k", Value: 1}}
	moves := []counter.Operation{
		once(counter.MergeGroup, "a", 9000), once("own", "a", 9000), once("own", "a", 1000), once(counter.MergeGroup, "b", 9000), once("own", "b", 9000),
		{Kind: counter.Require, Group: counter.MergeGroup, Counters: one},
		{Kind: counter.Increase, Group: counter.MergeGroup, Counters: one},
		{Kind: counter.Contribute, Group: counter.MergeGroup, Counters: one, Contributor: "ann"},
	}
	var extend func(batch []counter.Operation)
	extend = func(batch []counter.Operation) {
		for _, move := range moves {
			batch, idMs := append(batch, move), map[string]int64{}
			for _, o := range batch {
				if idMs[o.Group] += o.Expiry.Ms; !o.Kind.Info().Guards {
					idMs[o.Group] += 1e9
				}
			}
			if s.Check(tenant, &counter.Mutation{Operations: batch}) == nil && idMs[counter.MergeGroup] > idMs["own"] {
				t.Fatalf("%+v is accepted", batch)
			}
			if len(batch) < 4 {
				extend(batch)
			}
		}
	}
	extend(nil)

	wantCode(t, s.Check(tenant, &counter.Mutation{Operations: []counter.Operation{moves[0], moves[1], moves[3], moves[4], moves[5]}}), "")
	wantCode(t, s.Check(tenant, &counter.Mutation{Operations: moves[:1]}), counter.Forbidden)
	wantCode(t, s.Check(admin(), &counter.Mutation{Operations: moves[:1]}), "")
}
