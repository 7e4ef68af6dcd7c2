package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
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

func TestLargeFileIsRefusedFromItsSize(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "large.csv"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Truncate(bulk.FileBytesMax + 1); err != nil {
		t.Fatal(err)
	}
	_, err = (&program{Stdin: file}).readInput(t.Context(), "-", bulk.FileBytesMax)
	if read, _ := file.Seek(0, io.SeekCurrent); read != 0 || !strings.Contains(fmt.Sprint(err), "more than 256 MiB") {
		t.Errorf("got %v after %d bytes", err, read)
	}
}

func TestImportKnowsCodePages(t *testing.T) {
	url := servertest.Start(t).URL()
	for name, middle := range map[string]string{"cp932": "\x92\x86", "CP936": "\xD6\xD0", "cp949": "\xF1\xE9", "cp950": "\xA4\xA4"} {
		mustRun(t, "group,key,value\n"+name+","+middle+",1\n", "-e", url, "import", "--encoding", name, "-")
		if got := mustRun(t, "", "-e", url, "get", name); got != "中\t1\n" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// Above 1,000 groups, the import reads only the groups that it finds in the cluster's list.
func TestLargeImportReplacesNoValue(t *testing.T) {
	url, file := servertest.Start(t).URL(), "group,key,value\n"
	for i := range 1001 {
		file += fmt.Sprintf("item:%d,stock,5\n", i)
	}
	mustRun(t, "", "-e", url, "set", "item:77", "stock=3")
	mustFail(t, `line 79: .* is 3 in the cluster, and would become 5`, file, "-e", url, "import", "-")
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
	merge := []string{"-e", url, "import", "--merge", "--merge-id", "a", "-"}
	mustFail(t, `these keys: "gifts", "views".*--sums`, file, append(merge, "--exclusive", "likes")...)
	mustFail(t, `these keys: "views"\n`, file, append(merge, "--sums", "gifts")...)
	mustFail(t, `line 2 has the contribution .* only for counters without`, file, append(merge, "--sums", "*", "--if-missing", "gifts")...)
	mustRun(t, file, append(merge, "--sums", "*", "--if-missing", "views")...)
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
	mustFail(t, "want a column and the text", file, append(named, "--skip", "south")...)
	mustRun(t, file, append(named, "--skip", "Shelf=south", "--dry-run")...)
	mustRun(t, file, append(named, "--add-up")...)
	mustRun(t, file, append(named, "--add-up", "--merge", "--merge-id", "a", "--sums", "left,sold")...)
	if got := mustRun(t, "", "-e", url, "get", "sku:A-1"); got != "left\t24\nsold\t4\n" {
		t.Errorf("got %q", got)
	}
}

// Each refusal names the flag with which the file is then imported.
func TestRefusalNamesTheFlagThatHelps(t *testing.T) {
	url := servertest.Start(t).URL()
	for group, test := range map[string]struct{ file, flags, want string }{
		"empty":   {"name,n\na,NA\nb,7", "--empty NA", "b\t7\n"},
		"header":  {"a|6\nb|7", "--header name,n", "a\t6\nb\t7\n"},
		"object":  {"{\n  \"a\": 6,\n  \"b\": 7\n}", "--header name,n", "a\t6\nb\t7\n"},
		"highest": {"name,n\na,6\na,7", "--highest a", "a\t7\n"},
		"lowest":  {"name,n\na,6\na,7", "--lowest a", "a\t6\n"},
		"chance":  {"name,n\na,2\na,2\na,4", "--no-totals", "a\t8\n"},
	} {
		command, flags := []string{"-e", url, "import", "-", "--group", group, "--counter", "{name}=n"}, strings.Fields(test.flags)
		if group == "chance" {
			command = append(command, "--add-up")
		}
		mustFail(t, flags[0], test.file, command...)
		mustRun(t, test.file, append(command, flags...)...)
		if got := mustRun(t, "", "-e", url, "get", group); got != test.want {
			t.Errorf("%s: got %q", group, got)
		}
	}
}

func TestAddUpRefusesABestKeyThatTheFileLacks(t *testing.T) {
	const file = "Room,Views,Most\na,10,70\na,25,90"
	url := servertest.Start(t).URL()
	command := func(flag, key string) []string {
		return []string{"-e", url, "import", "-", "--group", "{Room}", "--counter", "views=Views", "--counter", "peak=Most", "--add-up", flag, key}
	}
	mustFail(t, `has no key "Most"`, file, command("--highest", "Most")...)
	mustFail(t, `has no key "*"`, file, command("--lowest", "*")...)
	mustRun(t, file, command("--highest", "peak")...)
	if got := mustRun(t, "", "-e", url, "get", "a"); got != "peak\t90\nviews\t35\n" {
		t.Errorf("got %q", got)
	}
}

func TestConflictOfABestValueNamesMergeFirst(t *testing.T) {
	const header, advice = "group,key,user,value\n", "; to keep the better values, pass --merge; to "
	url := servertest.Start(t).URL()
	command := []string{"-e", url, "import", "-", "--highest", "score"}
	mustRun(t, header+"g,score,ann,500\ng,views,,7", command...)
	mustFail(t, "would become 410"+advice+"replace it, pass --overwrite", header+"g,score,ann,410", command...)
	mustFail(t, "withdrawn"+advice+"add it, pass --overwrite", header+"g,score,ann,500\ng,score,bob,3", command...)
	mustFail(t, "would become 8; to replace it, pass --overwrite", header+"g,views,,8", command...)
	mustRun(t, header+"g,score,ann,410\ng,score,bob,3", append(command, "--merge", "--merge-id", "m")...)
	if got := mustRun(t, "", "-e", url, "get", "g"); got != "score\t503\nviews\t7\n" {
		t.Errorf("got %q", got)
	}
}

func TestMergeOfACorrectedFile(t *testing.T) {
	const file = "group,key,value,expires\npost:1,views,800,\nold,views,1,2020-01-01T00:00:00Z\n"
	url := servertest.Start(t).URL()
	merge := func(id string) []string {
		return []string{"-e", url, "import", "--merge", "--sums", "views", "--merge-id", id, "-"}
	}
	mustFail(t, "--merge needs --merge-id", file, merge("")...)
	if got := mustRun(t, file, merge("first")...); !strings.Contains(got, "skipped\t1\nrows added\t1\n") {
		t.Errorf("got %q", got)
	}
	corrected := strings.Replace(file, "800", "900", 1) + "post:2,views,5,\n"
	mustFail(t, `"first" is taken: it names a merge of other rows`, corrected, merge("first")...)
	mustFail(t, `"first" is taken`, corrected, append(merge("first"), "--dry-run")...)
	if got := mustRun(t, file, merge("first")...); !strings.Contains(got, "already merged") {
		t.Errorf("the report of the same file: %q", got)
	}
	mustRun(t, corrected, merge("again")...)
	if got := mustRun(t, "", "-e", url, "export"); !strings.Contains(got, "post:1,views,1700,\npost:2,views,5,\n") {
		t.Errorf("got %q", got)
	}
}

func TestMergeRefusesAColumnInPlaceOfItsKey(t *testing.T) {
	const file = "Room,Views,Most\na,5,70"
	url := servertest.Start(t).URL()
	command := func(flag, key string) []string {
		return []string{"-e", url, "import", "-", "--group", "{Room}", "--counter", "views=Views", "--counter", "peak=Most",
			"--merge", "--merge-id", "day", "--sums", "*", flag, key}
	}
	mustRun(t, "", "-e", url, "set", "a", "peak=100", "views=1")
	for _, flag := range []string{"--highest", "--lowest", "--if-missing", "--exclusive"} {
		mustFail(t, `"Most" is a column`, file, command(flag, "Most")...)
	}
	mustRun(t, file, command("--highest", "peak")...)
	if got := mustRun(t, "", "-e", url, "get", "a"); got != "peak\t100\nviews\t6\n" {
		t.Errorf("got %q", got)
	}
}

func TestMergeAcceptsAnEmptyColumnThatIsNamedLikeItsKey(t *testing.T) {
	url := servertest.Start(t).URL()
	for _, flag := range []string{"--highest", "--lowest", "--if-missing", "--exclusive"} {
		mustRun(t, "Room,Views,Stock\na,5,", "-e", url, "import", "-", "--group", "{Room}", "--counter", "views=Views", "--counter", "stock=Stock",
			"--merge", "--merge-id", "day"+flag, "--sums", "*", flag, "stock")
	}
	if got := mustRun(t, "", "-e", url, "get", "a"); got != "views\t20\n" {
		t.Errorf("got %q", got)
	}
}
