package main

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/cmd/tally/internal/bulk"
	"tally/counter"
	"tally/server/servertest"
)

// runWith runs a command line in this process, and returns its exit code and all of its output.
func runWith(t *testing.T, stdin string, args ...string) (code int, output string) {
	t.Helper()
	var out strings.Builder
	p := &program{Environ: []string{"HOME=" + t.TempDir()}, Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &out}
	code = p.Run(t.Context(), args)
	return code, out.String()
}

func mustRun(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	code, output := runWith(t, stdin, args...)
	if code != exitOK {
		t.Fatalf("tally %v: exit code %d: %s", args, code, output)
	}
	return output
}

func TestImportWarnsOfOpenHolds(t *testing.T) {
	const header, warning = "group,key,user,value\n", `overwrites counters that have open holds: 1, such as "stock" of "item:1";`
	for _, test := range []struct {
		name, rows string
		flags      []string
		warns      bool
	}{
		{"an import", "item:1,stock,,30\nitem:1,views,,9\n", nil, true},
		{"a dry run", "item:1,stock,,30\n", []string{"--dry-run"}, true},
		{"a total with contributions", "item:1,stock,,30\nitem:1,stock,ann,2\n", nil, true},
		{"the value that the counter has", "item:1,stock,,1\n", nil, false},
		{"another counter of the group", "item:1,views,,9\n", nil, false},
		{"only a contribution", "item:1,stock,ann,2\n", nil, false},
		{"a merge", "item:1,stock,,30\n", []string{"--merge"}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			url := servertest.Start(t).URL()
			mustRun(t, "", "-e", url, "set", "item:1", "stock=30", "views=1")
			mustRun(t, "", "-e", url, "decrease", "item:1", "stock=28", "--hold", "cart-1", "--ttl", "1h")
			mustRun(t, "", "-e", url, "decrease", "item:1", "stock=1", "--hold", "cart-2", "--ttl", "1h")
			output := mustRun(t, header+test.rows, append([]string{"-e", url, "import", "--contributions", "-"}, test.flags...)...)
			if strings.Contains(output, warning) != test.warns || strings.Contains(output, "open holds") != test.warns {
				t.Errorf("got %q", output)
			}
		})
	}
}

// refusedHolds is a cluster that refuses to list holds.
type refusedHolds struct{ holdReader }

func (refusedHolds) Holds(context.Context, string) iter.Seq2[counter.Hold, error] {
	return func(yield func(counter.Hold, error) bool) {
		yield(counter.Hold{}, counter.Errorf(counter.Forbidden, "no"))
	}
}

func TestLargeImportListsHoldsOnlyIfThereAreAny(t *testing.T) {
	node := servertest.Start(t)
	file := func(value int) string {
		rows := []string{"group,key,value"}
		for i := range 1001 {
			rows = append(rows, fmt.Sprintf("item:%d,stock,%d", i, value))
		}
		return strings.Join(rows, "\n")
	}
	mustRun(t, file(20), "-e", node.URL(), "import", "-")
	table, err := bulk.Parse([]byte(file(30)), time.Now(), bulk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	reader := holdReader{node.Client()}
	dryRun := true
	check := func(cluster bulk.HoldReader) string {
		var out strings.Builder
		warnOfHolds(t.Context(), table, cluster, dryRun, newProgress(&out))
		return out.String()
	}
	if got := check(refusedHolds{reader}); got != "" {
		t.Errorf("without holds: %q", got)
	}
	if _, err := node.Client().Decrease(t.Context(), "item:999", map[string]int64{"stock": 1}, client.Hold("cart"), client.TTL(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if got := check(reader); !strings.Contains(got, `open holds: 1, such as "stock" of "item:999";`) {
		t.Errorf("with a hold: %q", got)
	}
	if got := check(refusedHolds{reader}); !strings.Contains(got, "the check for open holds has failed") {
		t.Errorf("with a hold that cannot be listed: %q", got)
	}
	dryRun = false
	if got := check(reader); !strings.Contains(got, "only 1000 of the 1001 overwritten groups were checked") {
		t.Errorf("without --dry-run: %q", got)
	}
}
