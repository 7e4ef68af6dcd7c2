package archive_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
)

// moment is the state of a cluster after a change.
type moment struct {
	hash counter.StateHash
	at   time.Time
}

// record returns a series with several bases, in which like number i+1 led to moments[i].
func record(t *testing.T) (series *memory, moments []moment) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		for range 24 {
			time.Sleep(interval / 4)
			like(t, n)
			moments = append(moments, moment{n.Machine().StateHash(), time.UnixMilli(n.Machine().TimeMs())})
		}
		series = store.only(settle(c) + "/")
	})
	return series, moments
}

func TestEveryStateCanBeRestored(t *testing.T) {
	series, moments := record(t)
	for _, m := range moments {
		for _, until := range []archive.Until{{Revision: m.hash.Index}, {Time: m.at}, {Time: m.at.Add(interval/4 - time.Millisecond)}} {
			if got := restore(t, series, until).StateHash(); got != m.hash {
				t.Errorf("until %+v: got %v, want %v", until, got, m.hash)
			}
		}
	}
	last := moments[len(moments)-1]
	end := fmt.Sprintf("(revision %d)", last.hash.Index)
	wantRefusal(t, series, archive.Until{Revision: last.hash.Index + 1}, "does not have the state at that time or revision; if the cluster is running, try again", end)
	wantRefusal(t, series, archive.Until{Revision: 1}, "does not have the state at that time or revision\n", end)
	wantRefusal(t, series, archive.Until{Time: last.at.Add(-time.Hour)}, "does not have the state at that time or revision", end)
	wantRefusal(t, newMemory(), archive.Until{}, "there is no archive")
}

func TestPruningDuringACheckIsNoCorruption(t *testing.T) {
	series, _ := record(t)
	oldest := series.names("base-")[0]
	series.inject(func(ctx context.Context, method, name string) error {
		if method == "get" && name == oldest {
			return series.Delete(ctx, oldest)
		}
		return nil
	})
	if report := check(t, series); len(report.Ranges) != 1 {
		t.Errorf("got %+v", report)
	}
}

// Whatever happens to one object, a restore returns the right state or an error.
func TestDamageNeverLeadsToAWrongState(t *testing.T) {
	series, moments := record(t)
	for how, damage := range map[string]func([]byte) []byte{
		"flipped":   func(data []byte) []byte { data[len(data)*2/3] ^= 4; return data },
		"truncated": func(data []byte) []byte { return data[:len(data)-1] },
		"deleted":   func([]byte) []byte { return nil },
	} {
		for _, name := range series.names(".zst") {
			damaged := series.only("")
			damaged.files[name] = damage(damaged.files[name])
			for i := 5; i < len(moments); i += 9 {
				until := archive.Until{Revision: moments[i].hash.Index}
				if _, err := archive.Read(t.Context(), damaged, until, nil); err != nil {
					wantRefusal(t, damaged, until, name+" is corrupt", "With --until, you can restore:")
				} else if got := restore(t, damaged, until).StateHash(); got != moments[i].hash {
					t.Errorf("%s %s: got %v, want %v", name, how, got, moments[i].hash)
				}
			}
			if name == series.names("log-")[0] {
				continue // the first base has its only entry
			}
			reports, err := archive.Check(t.Context(), damaged, nil)
			if err != nil || len(reports[0].Problems) == 0 || !strings.Contains(reports[0].Problems[0], name) {
				t.Fatalf("%s %s: the check says %+v, %v", name, how, reports, err)
			}
			for _, r := range reports[0].Ranges {
				for _, until := range []archive.Until{{Revision: r.To.Revision}, {Time: r.To.Time}} {
					if got := restore(t, damaged, until).AppliedIndex(); got != r.To.Revision {
						t.Errorf("%s %s: the end of %+v has revision %d", name, how, r, got)
					}
				}
			}
		}
	}
}

func TestFailingStoreIsNoCorruption(t *testing.T) {
	series, moments := record(t)
	for _, kind := range []string{"base-", "log-"} {
		series.inject(func(_ context.Context, method, name string) error {
			if method == "get" && strings.HasPrefix(name, kind) {
				return errAway
			}
			return nil
		})
		synctest.Test(t, func(t *testing.T) { // the retries take a minute
			_, readErr := archive.Read(t.Context(), series, archive.Until{Revision: moments[0].hash.Index}, nil)
			if _, checkErr := archive.Check(t.Context(), series, nil); !errors.Is(readErr, errAway) || !errors.Is(checkErr, errAway) {
				t.Errorf("%s: got %v and %v", kind, readErr, checkErr)
			}
		})
	}
}

// The tests' virtual time is in the year 2000, so every deadline has passed on the wall clock.
func TestReplayUsesOnlyLogTime(t *testing.T) {
	store := newMemory()
	var revision uint64
	clustertest.Run(t, options(1, store), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		if reply := n.Do("POST", "/v1/groups/post/counters/likes/increase", `{"value":1,"ttl":"2s"}`); !reply.OK() {
			t.Fatal(reply)
		}
		time.Sleep(time.Second)
		revision = like(t, n)
		time.Sleep(2 * time.Second)
		settle(c)
	})
	if before, after := likesOf(restore(t, store, archive.Until{Revision: revision})), likesOf(restore(t, store, archive.Until{})); before != 2 || after != 0 {
		t.Errorf("got %d likes before the deadline, and %d after it", before, after)
	}
}

func TestParseUntil(t *testing.T) {
	at := time.Date(2030, 1, 1, 14, 2, 0, 0, time.UTC)
	for text, want := range map[string]archive.Until{
		"81233": {Revision: 81233}, "2030-01-01T14:02:00Z": {Time: at}, "2030-01-01T15:02:00.5+01:00": {Time: at.Add(500 * time.Millisecond)},
		"1d": {Time: at}, "Tue Jan  1 14:02:00 UTC 2030": {Time: at}, "-1h": {},
		"": {}, "0": {}, "-1": {}, "14:02": {}, "2030-01-01": {}, "2030-01-01T14:02:00": {}, "0001-01-01T00:00:00Z": {},
	} {
		got, err := archive.ParseUntil(text, at.Add(24*time.Hour))
		if got.Revision != want.Revision || !got.Time.Equal(want.Time) || (err != nil) != (want == archive.Until{}) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}
