package joining_test

import (
	"slices"
	"testing"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

// slowDispatch pauses the leader after it has begun to replicate an entry. Only a metric is reported
// between that and counting the voters of a new configuration.
type slowDispatch struct{ metrics.BlackholeSink }

func (*slowDispatch) AddSampleWithLabels(key []string, _ float32, _ []metrics.Label) {
	if slices.Contains(key, "dispatchLog") {
		time.Sleep(20 * time.Millisecond)
	}
}

func setRaftMetrics(t *testing.T, sink metrics.MetricSink) {
	if _, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, sink); err != nil {
		t.Fatal(err)
	}
}

func TestPromotionCommitsIfTheNewVoterAnswersEarly(t *testing.T) {
	setRaftMetrics(t, new(slowDispatch))
	defer setRaftMetrics(t, new(metrics.BlackholeSink))
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		followers := c.Others(leader)
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{"n1:9101"}, true })
		n4.Start()
		waitReady(t, c, n4)
		// The old voters must not commit the entry during the pause, and the new ones need n4.
		followers[0].Crash()
		c.Delay(leader, followers[1], 50*time.Millisecond)
		if reply := leader.AddMember("n4", "n4:9101"); !reply.OK() {
			t.Fatalf("the promotion has failed: %v", reply)
		}
		waitVoter(t, c, "n4")
	})
}
