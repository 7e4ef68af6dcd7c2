//go:build upgrade

package upgrade

import (
	"time"

	"tally/client"
	"tally/counter"
)

func holdSeats(group, id, key string, ttl time.Duration) counter.Operation {
	return client.OpIncrease(group, map[string]int64{key: 2}, client.Hold(id), client.TTL(ttl))
}

// changesOfLevel8 stores the ID of a confirmed hold, and each refusal of the rules for holds, set and keep.
func changesOfLevel8(group string) []change {
	group += "-shares"
	order := holdSeats(group, "order", "stalls", time.Hour)
	return []change{
		{operations: []counter.Operation{
			order, client.OpConfirmHold(group, "order"),
			holdSeats(group, "cart", "stalls", time.Hour), holdSeats(group, "cart", "balcony", 24*time.Hour),
			client.OpContribute(group, "ann", map[string]int64{"best": 2}),
		}},
		{refusal: counter.HoldConfirmed, operations: []counter.Operation{order}},
		{refusal: counter.CounterInUse, operations: []counter.Operation{client.OpSet(group, map[string]int64{"stalls": 30})}},
		{refusal: counter.CounterInUse, operations: []counter.Operation{client.OpSet(group, map[string]int64{"best": 0})}},
		{refusal: counter.InvalidRequest, operations: []counter.Operation{client.OpContribute(group, "ann", map[string]int64{"best": 0}, client.KeepLowest())}},
	}
}
