package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// Older builds cannot apply bounds, so bounds are refused until the level has risen.
func TestBoundsNeedTheirLevel(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 1, 2)
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		sell := func(n *clustertest.Node) error {
			seats := counter.Operation{Kind: counter.Decrease, Group: "show", Counters: []counter.Counter{{Key: "seats", Value: 1}}, Bounds: counter.Bounds{}.WithMin(-1)}
			_, err := n.Process().Cluster().Propose(t.Context(), &counter.Mutation{Operations: []counter.Operation{seats}})
			return err
		}
		for _, n := range c.Nodes() {
			if err := sell(n); !errors.Is(err, counter.UpgradeNeeded) || !strings.Contains(err.Error(), "upgrade all nodes") {
				t.Errorf("%s at level 1: %v", n.ID, err)
			}
		}
		runBuild(n2, 2)
		c.WaitAgree()
		if _, err := changeLevel(t, n1, false); err != nil {
			t.Fatal(err)
		}
		if err := sell(n3); err != nil {
			t.Errorf("at level 2: %v", err)
		}
		if err := sell(n2); !errors.Is(err, counter.OutOfBounds) {
			t.Errorf("below min: %v", err)
		}
		c.WaitAgree()
	})
}
