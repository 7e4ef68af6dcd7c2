package examples

import (
	"testing"
	"time"

	"tally/client"
	"tally/internal/testkit/recipetest"
	"tally/server/servertest"
)

func TestReservationExpires(t *testing.T) {
	node := servertest.Start(t)
	tally, two := node.Client(), map[string]int64{"sold": 2}
	_, err := tally.Increase(t.Context(), "show", two,
		client.Hold("order-17"), client.TTL(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	node.Advance(10 * time.Minute)
	show, err := tally.Get(t.Context(), "show")
	if err != nil || show.Value("sold") != 0 {
		t.Errorf("the show has %v: %v", show.Counters, err)
	}
}

func TestManualQuotesTheTestOfAReservation(t *testing.T) {
	recipetest.CheckQuotes(t, "../docs/using/testing.md", "go", "servertest_test.go")
}
