package view

import "testing"

func TestTableAlignsWideNamesAndQuotesDirectionMarks(t *testing.T) {
	got := Table([][]string{{"GROUP", "N"}, {"直播间", "1"}, {"a\u202eb", "2"}, {"room", "\u200f"}})
	const want = `GROUP       N
直播间      1
"a\u202eb"  2
room        "\u200f"
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
