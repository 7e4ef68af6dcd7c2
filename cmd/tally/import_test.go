package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/cmd/tally/internal/bulk"
	"tally/counter"
	"tally/server/servertest"
)

func TestInputHasALimit(t *testing.T) {
	const limit = 1 << 20
	for size, fits := range map[int]bool{limit: true, limit + 1: false} {
		p := &program{Stdin: strings.NewReader(strings.Repeat("x", size))}
		if _, err := p.readInput(t.Context(), "-", limit); (err == nil) != fits {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

func TestIncompleteImportSaysHowFarItGot(t *testing.T) {
	var out strings.Builder
	p := &program{Stderr: &out}
	err := p.importFailed(&bulk.Incomplete{Written: 2000, Cause: counter.Errorf(counter.StateFull, "no room")}, bulk.Size{Rows: 2501})
	if err != exitError(exitUnknown) || !strings.Contains(out.String(), "stopped after 2000 of 2501 counters: ") {
		t.Errorf("got %v and %q", err, out.String())
	}
}

func TestProgressIsShownOnceASecond(t *testing.T) {
	for terminal, want := range map[bool]string{
		false: "2 of 4 set\n4 of 4 set\nend\n",
		true:  "2 of 4 set\r\x1b[K4 of 4 set\r\x1b[Kend\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			status := newProgress(&out)
			status.terminal = terminal
			for done := range 4 {
				time.Sleep(time.Second / 2)
				status.step("set")(done+1, 4)
			}
			if status.println("end"); out.String() != want {
				t.Errorf("got %q, want %q", out.String(), want)
			}
		})
	}
}

func TestImportReadsOnlyTheEncodingThatIsNamed(t *testing.T) {
	const file = "group,key,value\n\xA3\xF3d\x9F,likes,5\n" // Windows-1250
	node := servertest.Start(t)
	mustFail(t, "line 2 is in another encoding.*--encoding", file, "-e", node.URL(), "import", "-")
	mustFail(t, "line 2 is in another encoding", file, "-e", node.URL(), "import", "--encoding", "shift_jis", "-")
	mustFail(t, "line 3 is valid UTF-8.*leave out --encoding", file+"Müller,likes,1\n", "-e", node.URL(), "import", "--encoding", "windows-1250", "-")
	mustFail(t, `"excel" is unknown`, file, "-e", node.URL(), "import", "--encoding", "excel", "-")
	mustRun(t, file, "-e", node.URL(), "import", "--encoding", "windows-1250", "-")
	mustRun(t, "\uFEFFgroup,key,value\nŁódź,views,7\n", "-e", node.URL(), "import", "--encoding", "windows-1250", "-")
	if got := mustRun(t, "", "-e", node.URL(), "export"); !strings.Contains(got, "expires\nŁódź,likes,5,\nŁódź,views,7,\nexported") {
		t.Errorf("got %q", got)
	}
}

// mustFail runs a command that must change nothing, and print what the pattern matches.
func mustFail(t *testing.T, pattern, stdin string, args ...string) {
	t.Helper()
	if code, output := runWith(t, stdin, args...); code != exitFailure && code != exitUsage || !regexp.MustCompile("(?s)"+pattern).MatchString(output) {
		t.Errorf("tally %v: exit code %d with %q, want a refusal with %q", args, code, output, pattern)
	}
}

func TestMergeNeedsTheMeaningOfEveryKey(t *testing.T) {
	const file = "group,key,user,value\nlive,gifts,ann,500\nlive,gifts,bob,5\nlive,views,,7\n"
	url := servertest.Start(t).URL()
	mustRun(t, "", "-e", url, "contribute", "live", "ann", "likes")
	mustFail(t, `"gifts", which are in neither.*--sums gifts`, file, "-e", url, "import", "--merge", "--exclusive", "likes", "-")
	mustRun(t, file, "-e", url, "import", "--merge", "--sums", "gifts", "-")
	if got := mustRun(t, "", "-e", url, "get", "live"); got != "gifts\t505\nlikes\t1\nviews\t7\n" {
		t.Errorf("got %q", got)
	}
}

func TestImportOfATableWithColumns(t *testing.T) {
	const file = "SKU;Shelf;Pieces;Sold\r\nA-1;north;6;\r\nA-1;south;6;2\r\n"
	url := servertest.Start(t).URL()
	plain := []string{"-e", url, "import", "-"}
	named := slices.Concat(plain, []string{"--group", "sku:{sku}", "--counter", "left=Pieces", "--counter", "sold=Sold"})
	mustFail(t, `has the columns "SKU", "Shelf", "Pieces", "Sold".*--group 'page:.Page path.' --counter`, file, plain...)
	mustFail(t, "--group and --counter need each other", file, append(plain, "--group", "sku:{sku}")...)
	mustFail(t, "line 3: .* is also in line 2; pass --add-up", file, named...)
	mustRun(t, file, append(named, "--add-up")...)
	mustRun(t, file, append(named, "--add-up", "--merge")...)
	if got := mustRun(t, "", "-e", url, "get", "sku:A-1"); got != "left\t24\nsold\t4\n" {
		t.Errorf("got %q", got)
	}
}

func TestMergeOfACorrectedFile(t *testing.T) {
	const file = "group,key,value,expires\npost:1,views,800,\nold,views,1,2020-01-01T00:00:00Z\n"
	url := servertest.Start(t).URL()
	merge := []string{"-e", url, "import", "--merge", "-"}
	report := mustRun(t, file, merge...)
	id := regexp.MustCompile(`skipped\t1\nrows added\t1\n(?s:.*)merge ID\t(\w+)`).FindStringSubmatch(report)
	if id == nil {
		t.Fatalf("got %q", report)
	}
	corrected := strings.Replace(file, "800", "900", 1) + "post:2,views,5,\n"
	mustFail(t, `line 2: another merge has recently added to the counter "views" of "post:1".*--merge-id`, corrected, merge...)
	if got := mustRun(t, corrected, append(merge, "--merge-id", id[1])...); !strings.Contains(got, "even if you have edited them") {
		t.Errorf("the report hides that 900 was not applied: %q", got)
	}
	if got := mustRun(t, file, merge...); !strings.Contains(got, "already merged") || strings.Contains(got, "edited") {
		t.Errorf("the report of the same file: %q", got)
	}
	mustRun(t, corrected, append(merge, "--merge-id", "again")...)
	if got := mustRun(t, "", "-e", url, "export"); !strings.Contains(got, "post:1,views,1700,\npost:2,views,10,\n") {
		t.Errorf("got %q", got)
	}
}
