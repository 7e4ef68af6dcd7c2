package main

import (
	"fmt"
	"strings"
	"testing"

	"tally/server/servertest"
)

func TestImportLosesAndDoublesNothing(t *testing.T) {
	const header, who = "group,key,user,value\n", "@,likes,ann,1\n@,likes,bob,1\n"
	url := servertest.Start(t).URL()
	for group, test := range map[string]struct {
		before, command string // an earlier file, and a command after it; @ is the group
		rows            string
		refusal         string // "" if the import needs no flag
		likes           int    // after the import, with --overwrite if it was refused
		overwriteFails  bool
	}{
		"first":             {rows: "@,likes,,1200", likes: 1200},
		"repeated":          {before: "@,likes,,5\n" + who, rows: "@,likes,,5\n" + who, likes: 5},
		"repeated-likes":    {before: who, command: "increase @ likes=7", rows: who, likes: 9},
		"other-likes":       {command: "contribute @ cy likes=4", rows: who, likes: 6},
		"likes-with-total":  {before: "@,likes,,2", rows: "@,likes,,2\n" + who, likes: 2},
		"outdated":          {before: "@,likes,,1200", command: "increase @ likes=3800", rows: "@,likes,,1200", refusal: "line 2: .* is 5000 in the cluster.*--overwrite", likes: 1200},
		"used-up":           {command: "set @ likes=0", rows: "@,likes,,30", refusal: "is 0 in the cluster", likes: 30},
		"withdrawn":         {before: "@,likes,,2\n" + who, command: "withdraw @ bob likes", rows: "@,likes,,2\n" + who, refusal: "is 1 in the cluster", likes: 2},
		"withdrawn-like":    {before: who, command: "withdraw @ bob likes", rows: who, refusal: `line 3: .*"bob".*withdrawn.*--overwrite`, likes: 2},
		"newer-gift":        {command: "contribute @ ann likes=9", rows: who, refusal: `contribution of "ann" .* is 9 in the cluster`, likes: 2},
		"total-without-cy":  {command: "contribute @ cy likes=2", rows: "@,likes,,2\n" + who, refusal: "less than its contributions", likes: 2, overwriteFails: true},
		"total-with-cy":     {before: "@,likes,,3", command: "contribute @ cy likes", rows: "@,likes,,4\n" + who, refusal: "whom the file does not name; to add", likes: 4},
		"total-below-likes": {before: who, rows: "@,likes,,1", refusal: "less than its contributions", likes: 2, overwriteFails: true},
		"doubled":           {before: "@,likes,,2", rows: who, refusal: "line 2: .*may already include it.*--merge", likes: 2, overwriteFails: true},
		"doubled-beside-cy": {before: "@,likes,,2", command: "contribute @ cy likes", rows: who, refusal: "the value 3, which may", likes: 3, overwriteFails: true},
		"reset":             {before: who, rows: "@,likes,,0", refusal: "delete the counter first", likes: 2, overwriteFails: true},
	} {
		t.Run(group, func(t *testing.T) {
			named := func(text string) string { return strings.ReplaceAll(text, "@", group) }
			line := func(command string) []string { return append([]string{"-e", url}, strings.Fields(named(command))...) }
			mustRun(t, named(header+test.before), line("import -")...)
			if test.command != "" {
				mustRun(t, "", line(test.command)...)
			}
			file := named(header + test.rows + "\n@,views,,1")
			if test.refusal == "" {
				mustRun(t, file, line("import -")...)
			} else {
				before := mustRun(t, "", line("get @")...)
				mustFail(t, test.refusal, file, line("import -")...)
				mustFail(t, test.refusal, file, line("import --dry-run -")...)
				if after := mustRun(t, "", line("get @")...); after != before {
					t.Errorf("the refused import has changed %q to %q", before, after)
				}
				if code, output := runWith(t, file, line("import --overwrite -")...); (code != exitOK) != test.overwriteFails || strings.Contains(output, "counter_in_use") {
					t.Errorf("with --overwrite: exit code %d and %q", code, output)
				}
			}
			if got := mustRun(t, "", line("get @ likes")...); got != fmt.Sprintln(test.likes) {
				t.Errorf("got %q likes, want %d", got, test.likes)
			}
		})
	}
}

func TestStoppedImportIsRepeatedWithoutAFlag(t *testing.T) {
	likes := func(group string, count int) (rows string) {
		for i := range count {
			rows += fmt.Sprintf("%s,likes,u%d,1\n", group, i)
		}
		return rows
	}
	const header = "group,key,user,value\n"
	url := servertest.Start(t).URL()
	for _, test := range []struct{ group, total, refusal, want string }{
		{"post", "post,likes,,5000\n", "is 999 in the cluster", "5000\n"},
		{"without-total", "", `"u7".*withdrawn`, "1100\n"},
	} {
		file := header + test.total + likes(test.group, 1100)
		mustRun(t, header+likes(test.group, 1000), "-e", url, "import", "-") // what the first request of the file writes
		mustRun(t, "", "-e", url, "withdraw", test.group, "u7", "likes")
		mustFail(t, test.refusal, file, "-e", url, "import", "-")
		mustRun(t, "", "-e", url, "contribute", test.group, "u7", "likes")
		mustRun(t, file, "-e", url, "import", "-")
		if got := mustRun(t, "", "-e", url, "get", test.group, "likes"); got != test.want {
			t.Errorf("%s: got %q", test.group, got)
		}
	}
}

func TestImportKeepsLiveDeadlines(t *testing.T) {
	const header = "group,key,user,value,expires\n"
	url := servertest.Start(t).URL()
	for i, test := range []struct{ live, file, refusal string }{
		{"", "", ""},
		{"1h", "1h", ""},
		{"1h", "2h", ""},
		{"2099-01-01T00:00:00Z", "2099-01-01T00:00:00Z", ""},
		{"1h", "59m30s", ""},
		{"1h", "58m", "expire sooner.*--overwrite"},
		{"", "1h", "expire sooner"},
		{"2099-01-01T00:00:00Z", "2098-01-01T00:00:00Z", "expire sooner"},
		{"1h", "", "become permanent.*--overwrite"},
	} {
		for _, user := range []string{"", "ann"} {
			row := header + fmt.Sprintf("%s%d,likes,%[1]s,5,", user, i)
			mustRun(t, row+test.live, "-e", url, "import", "-")
			if test.refusal == "" {
				mustRun(t, row+test.file, "-e", url, "import", "-")
				continue
			}
			mustFail(t, test.refusal, row+test.file, "-e", url, "import", "-")
			mustRun(t, row+test.file, "-e", url, "import", "--overwrite", "-")
		}
	}
}
