package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// changeForms are the ways to send one increase or decrease of the counter "n" over HTTP. fields are the
// options in JSON.
var changeForms = map[string]func(n *clustertest.Node, key, op, group string, amount int, fields string) clustertest.Reply{
	"single": func(n *clustertest.Node, key, op, group string, amount int, fields string) clustertest.Reply {
		return n.DoWith(map[string]string{"Idempotency-Key": key}, "POST", "/v1/groups/"+group+"/counters/n/"+op, fmt.Sprintf(`{"value":%d,%s}`, amount, fields))
	},
	"batch": func(n *clustertest.Node, key, op, group string, amount int, fields string) clustertest.Reply {
		return n.DoWith(map[string]string{"Idempotency-Key": key}, "POST", "/v1/batch",
			fmt.Sprintf(`{"operations":[{"op":%q,"group":%q,"counters":{"n":%d},%s}]}`, op, group, amount, fields))
	},
	"bulk": func(n *clustertest.Node, key, op, group string, amount int, fields string) clustertest.Reply {
		return n.Do("POST", "/v1/bulk",
			fmt.Sprintf(`{"changes":[{"idempotencyKey":%q,"operations":[{"op":%q,"group":%q,"counters":{"n":%d},%s}]}]}`, key, op, group, amount, fields))
	},
}

// inEachForm runs a scenario for each of changeForms, through a follower. Each has its own group and keys.
// send checks that the response contains the wanted texts.
func inEachForm(t *testing.T, scenario func(send func(key, op string, amount int, fields string, want ...string))) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		follower := c.Others(c.WaitLeader())[0]
		for name, form := range changeForms {
			scenario(func(key, op string, amount int, fields string, want ...string) {
				t.Helper()
				body := string(form(follower, name+key, op, name, amount, fields).Body)
				for _, text := range want {
					if !strings.Contains(body, text) {
						t.Errorf("%s, %s by %d with %s: got %s, want %s in it", name, op, amount, fields, body, text)
					}
				}
			})
		}
	})
}

// in returns the time after d in JSON.
func in(d time.Duration) string { return `"` + counter.TimeText(time.Now().Add(d).UnixMilli()) + `"` }

func TestOutOfBoundsHasTheExpiry(t *testing.T) {
	inEachForm(t, func(send func(key, op string, amount int, fields string, want ...string)) {
		end := in(time.Second)
		limit := `"max":1,"ttlIfNone":` + end
		send("first", "increase", 1, limit, `"counters":{"n":1}`)
		for range 2 { // the retry comes when the counter has expired
			send("second", "increase", 1, limit, `"code":"out_of_bounds"`, `"expires":`+end)
			time.Sleep(2 * time.Second)
		}
	})
}

func TestNegativeAmountNeedsItsBound(t *testing.T) {
	inEachForm(t, func(send func(key, op string, amount int, fields string, want ...string)) {
		const refused = `"code":"invalid_request"`
		send("stock", "increase", 3, `"min":0`, `"counters":{"n":3}`)
		send("order", "decrease", -5, `"min":0`, refused, `"param":"max"`)
		send("hold", "decrease", -5, `"min":0,"hold":"h","ttl":"10m"`, refused)
		send("call", "increase", -5, `"max":9,"clamp":true`, refused, `"param":"min"`)
		send("signed", "increase", -1, `"min":0`, `"counters":{"n":2}`)
		send("both", "decrease", -5, `"min":0,"max":9`, `"counters":{"n":7}`)
	})
}

func TestStaleDeadlineIsRefused(t *testing.T) {
	inEachForm(t, func(send func(key, op string, amount int, fields string, want ...string)) {
		const refused = `"code":"invalid_request"`
		send("count", "increase", 7, `"min":0`, `"counters":{"n":7}`)
		send("if-none", "increase", 1, `"ttlIfNone":`+in(-20*time.Second), refused, `"param":"ttlIfNone"`)
		send("bound", "increase", 1, `"max":9,"ttl":`+in(-20*time.Second), refused, `"param":"ttl"`)
		send("hold", "increase", 1, `"max":9,"hold":"h","ttl":`+in(-20*time.Second), refused)
		send("end", "increase", 0, `"ttl":`+in(-time.Hour), `"counters":{"n":7}`)
		late := `"max":9,"ttlIfNone":` + in(-time.Second)
		for range 2 {
			send("late", "increase", 1, late, `"counters":{"n":1}`)
			time.Sleep(16 * time.Second)
		}
	})
}
