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

func TestImportRefusesToSetHeldCounters(t *testing.T) {
	const header, refusal = "group,key,user,value\n", `sets counters that have open holds: 1, such as "stock" of "item:1";`
	overwrite := []string{"--overwrite"}
	for _, test := range []struct {
		name, rows string
		flags      []string
		refused    bool
	}{
		{"an import", "item:1,stock,,30\nitem:1,views,,9\n", overwrite, true},
		{"a dry run", "item:1,stock,,30\n", []string{"--overwrite", "--dry-run"}, true},
		{"a total with contributions", "item:1,stock,,30\nitem:1,stock,ann,2\n", overwrite, true},
		{"the value that the counter has", "item:1,stock,,1\n", nil, true},
		{"another counter of the group", "item:1,views,,9\n", overwrite, false},
		{"a merge", "item:1,stock,,30\n", []string{"--merge", "--merge-id", "a", "--sums", "stock"}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			url := servertest.Start(t).URL()
			mustRun(t, "", "-e", url, "set", "item:1", "stock=30", "views=1")
			mustRun(t, "", "-e", url, "decrease", "item:1", "stock=28", "--hold", "cart-1", "--ttl", "1h")
			mustRun(t, "", "-e", url, "decrease", "item:1", "stock=1", "--hold", "cart-2", "--ttl", "1h")
			code, output := runWith(t, header+test.rows, append([]string{"-e", url, "import", "--contributions", "-"}, test.flags...)...)
			if strings.Contains(output, refusal) != test.refused || (code != exitOK) != test.refused {
				t.Errorf("got exit code %d and %q", code, output)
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
	if _, err := table.Compare(t.Context(), node.Client(), time.Now(), true); err != nil {
		t.Fatal(err)
	}
	reader := holdReader{node.Client()}
	check := func(cluster bulk.HoldReader) string {
		var out strings.Builder
		if err := checkHolds(t.Context(), table, cluster, true, newProgress(&out)); err != nil {
			return err.Error()
		}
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
	// The import checks only the first 1,000 groups, so the nodes refuse the last one.
	if code, got := runWith(t, file(30), "-e", node.URL(), "import", "--overwrite", "-"); code == exitOK || !strings.Contains(got, "has open holds") {
		t.Errorf("without --dry-run: exit code %d and %q", code, got)
	}
}

func TestImportOfTotalsOf0(t *testing.T) {
	source, target := servertest.Start(t).URL(), servertest.Start(t).URL()
	for _, user := range []string{"cy", "bob", "ann"} {
		mustRun(t, "", "-e", source, "contribute", "poll", user, "yes=1")
	}
	mustRun(t, "", "-e", source, "decrease", "poll", "yes=3")
	export := func(url string) string {
		var out, status strings.Builder
		p := &program{Environ: []string{"HOME=" + t.TempDir()}, Stdout: &out, Stderr: &status}
		if code := p.Run(t.Context(), []string{"-e", url, "export", "--contributions"}); code != exitOK {
			t.Fatal(status.String())
		}
		return out.String()
	}
	file := export(source)
	if !strings.Contains(file, "cy") {
		t.Fatalf("the export has no contributions: %q", file)
	}
	for _, step := range []string{"into an empty cluster", "over other values"} {
		mustRun(t, file, "-e", target, "import", "--overwrite", "-")
		if got := export(target); got != file {
			t.Errorf("%s: got %q, want %q", step, got, file)
		}
		mustRun(t, "", "-e", target, "increase", "poll", "yes=5")
	}
	code, output := runWith(t, "group,key,value\nother,a,1\npoll,yes,0\n", "-e", target, "import", "-")
	if code == exitOK || !strings.Contains(output, "delete the counter first") || strings.Contains(export(target), "other") {
		t.Errorf("a reset: exit code %d and %q", code, output)
	}
}
