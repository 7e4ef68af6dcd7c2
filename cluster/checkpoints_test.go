package cluster_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
)

// passCheckpoints makes the log longer by that many checkpoints.
func passCheckpoints(t *testing.T, n *clustertest.Node, count int) {
	t.Helper()
	increase := counter.Operation{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: key, Value: 1}}}
	mutations := slices.Repeat([]*counter.Mutation{{Operations: []counter.Operation{increase}}}, fsm.CheckpointInterval)
	for range count {
		if _, errs := n.Process().Cluster().ProposeAll(t.Context(), mutations); errs[0] != nil {
			t.Fatal(errs[0])
		}
	}
}

func TestIdleTrafficDoesNotGrowWithTheLog(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const checkpoints = 10
		leader := c.WaitLeader()
		from, to := c.Others(leader)[0], c.Others(leader)[1] // followers exchange only their status
		idleBytes := func() float64 {
			time.Sleep(statusKnown)
			before := c.Traffic(from, to).Delivered
			time.Sleep(10 * time.Second)
			return float64(c.Traffic(from, to).Delivered - before)
		}
		short := idleBytes()
		passCheckpoints(t, leader, checkpoints)
		if long := idleBytes(); long > 1.25*short {
			t.Errorf("%v bytes with a short log, and %v with a long one", short, long)
		}

		// AskAll does not ask for a brief answer.
		var answer message.NodeInfo
		reply, err := from.Process().Cluster().Port().Call(t.Context(), to.ID, message.MethodInfo, message.ToJSON(message.NodeInfo{ID: from.ID}))
		if err == nil {
			err = json.Unmarshal(reply, &answer)
		}
		if err != nil || len(answer.Checkpoints) != checkpoints {
			t.Errorf("a full answer has %d checkpoints: %v", len(answer.Checkpoints), err)
		}
	})
}

func TestDivergedMemberIsFoundWhileItLags(t *testing.T) {
	registries := metricsByNode{}
	options := clustertest.Options{
		Configure: registries.add,
		Observe: func(id string, machine *fsm.Machine, _ func() bool) raft.FSM {
			if id == "n3" {
				return forgetful{machine}
			}
			return machine
		},
	}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		ahead, behind := c.Node("n1"), c.Node("n3")
		passCheckpoints(t, ahead, 1)
		time.Sleep(statusKnown)
		behind.Disk().Stall(time.Minute)
		passCheckpoints(t, ahead, 5)
		time.Sleep(statusKnown)
		for judge, other := range map[string]string{"n1": "n3", "n3": "n1"} {
			if metrictest.All(t, registries[judge])["tally_cluster_member_diverged "+other] != 1 {
				t.Errorf("%s does not see that the data of %s differs", judge, other)
			}
		}
	})
}
