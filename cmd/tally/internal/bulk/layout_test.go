package bulk

import (
	"fmt"
	"strings"
	"testing"
)

func layoutOf(t testing.TB, users bool, group string, counters ...string) *Layout {
	t.Helper()
	layout, err := ParseLayout(group, counters, map[bool]string{true: DefaultUserColumn}[users])
	if err != nil {
		t.Fatal(err)
	}
	return layout
}

func TestTablesAsPeopleSaveThem(t *testing.T) {
	const plain = "Page path,Views,Likes,Views per user\n/,1200,3,1.43\n/café,139,,1.67\n"
	const want = "page:/|likes|3|\npage:/|views|1200|\npage:/café|views|139|"
	layout := layoutOf(t, false, "page:{page PATH}", "views=Views", "likes={Likes}")
	for _, test := range []struct {
		name, text string
		names      Names
	}{
		{name: "commas", text: plain},
		{name: "semicolons", text: "Page path;Views;Likes;Rate\r\n/;1 200;3;1,43\r\n/café;139;;1,67\r\n"},
		{name: "comments", text: "# ----\n# Pages, by views\n# From: 20260224\n\n" + plain},
		{name: "a heading of two lines", text: strings.Replace(plain, "Page path", "\"Page \npath\"", 1)},
		{name: "rows without counts", text: plain + ",,,9\n/new,,,\n"},
		{name: "two files in one", text: strings.Replace(plain, "/café", "Page path,Views,Likes,Views per user\n/café", 1)},
		{name: "columns that have a meaning elsewhere", text: "Page path,Views,Likes,Expiry date,value,key\n/,1200,3,soon,x,ann\n/café,139,,,,\n"},
		{name: "a last column without a heading", text: "Page path;Views;Likes;\n/;1200;3;\n/café;139;;count again\n"},
		{name: "a JSON array", text: "[\n  {\n    \"Page path\": \"/\",\n    \"views\": 1200, \"likes\": 3\n  },\n  {\"page path\": \"/café\", \"views\": 139, \"x\": {}}\n]\n"},
		{name: "mysql", text: "Page path\tViews\tLikes\n/\t1200\t3\n/café\t139\tNULL\n", names: MySQL},
		{name: "JSON Lines", text: `{"Page path":"/","views":1200,"likes":"3","x":[]}` + "\n" + `{"page path":"/café","views":139}`},
	} {
		if table, err := Parse([]byte(test.text), now, Options{Layout: layout, Names: test.names}); err != nil || describe(table.rows) != want {
			t.Errorf("%s: got %+v, %v", test.name, table, err)
		}
	}
}

func TestTemplates(t *testing.T) {
	const file = "Shop,SKU,a=b,User,Pieces\nnorth,A-1,x,ann,6\n"
	for _, test := range []struct {
		group, counter string
		users          bool
		want           string
	}{
		{"{Shop}:{SKU}", "left=Pieces", false, "north:A-1|left|6|"},
		{"{{{Shop}}}:{{x}}", "left=Pieces", false, "{north}:{x}|left|6|"},
		{"stock", "in:{Shop}:{a=b}=Pieces", false, "stock|in:north:x|6|"},
		{"stock", "bought=Pieces", true, "stock|bought\tann|6|"},
	} {
		options := Options{Layout: layoutOf(t, test.users, test.group, test.counter), Users: IgnoreUsers}
		if test.users {
			options.Users = RequireUsers
		}
		table, err := Parse([]byte(file), now, options)
		if err != nil || describe(table.rows) != test.want {
			t.Errorf("%+v: got %+v, %v", test, table, err)
		}
	}
}

func TestColumnWithTheUsers(t *testing.T) {
	layout, err := ParseLayout("game", []string{"score=Points"}, "player")
	if err != nil {
		t.Fatal(err)
	}
	for text, options := range map[string]Options{
		"Player,Points,user\nann,900,x":                             {Layout: layout, Users: RequireUsers},
		`[{"Player":"ann","Points":900}]`:                           {Layout: layout, Users: RequireUsers},
		"group,key,Player,value,user\ngame,score,ann,900,x":         {UserColumn: "player", Users: RequireUsers},
		`{"group":"game","key":"score","Player":"ann","value":900}`: {UserColumn: "player", Users: RequireUsers},
	} {
		if table, err := Parse([]byte(text), now, options); err != nil || describe(table.rows) != "game|score\tann|900|" {
			t.Errorf("%q: got %+v, %v", text, table, err)
		}
		options.Layout, options.UserColumn = map[bool]*Layout{true: layoutOf(t, true, "game", "score=Points")}[options.Layout != nil], ""
		if _, err := Parse([]byte(strings.Replace(text, "user", "note", 1)), now, options); !strings.Contains(fmt.Sprint(err), "--user-column") {
			t.Errorf("%q without the flag: got %v", text, err)
		}
	}
}

func TestWrongLayouts(t *testing.T) {
	for want, flags := range map[string][]string{
		"need each other":                      {"p:{a}"},
		`--group "p:{a": put a column's name`:  {"p:{a", "k=b"},
		`--group "p:{ }": put a column's name`: {"p:{ }", "k=b"},
		`--counter "views": want a key`:        {"p:{a}", "views"},
		`--counter "views=": want a key`:       {"p:{a}", "views="},
		`--counter "k=B": it is there twice`:   {"p:{a}", "k=b", "k=B"},
		"every row would set the same counter": {"Page path", "k=b"},
	} {
		if _, err := ParseLayout(flags[0], flags[1:], ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v", flags, err)
		}
	}
}

func TestMistakesInTablesAreNamed(t *testing.T) {
	const header = "Page,Views,Likes\n"
	layout := layoutOf(t, false, "page:{Page}", "views=Views", "likes=Likes")
	for text, want := range map[string]string{
		"Pages\nPage;Views;Like\n/;1;2": `the column "Likes" is missing; line 2 has the columns "Page", "Views", "Like"`,
		`{"page":"/","views":1}`:        `no line has "Likes"; the file has the fields "Page", "Views"`,
		"Page,Views,Likes,views":        `line 1: the column "views" is there twice`,
		"Page,Views,Likes,User":         `line 1: the column "User" may say whose counts a row has; pass --contributions`,
		header + ",221,3":               `line 2: the row has counts, but its column "Page" is empty`,
		header + "/,1,n/a":              `line 2: in the column "Likes", the value "n/a" is not a whole number`,
		header + "/,1,200,":             "line 2: the row has 4 cells, but the header has 3",
		"Page,Views,Likes,\n/,5,1,200":  "line 2: the last count and the cell after it may be one number",
		header + `/,"1,200",3`:          `line 2: in the column "Views", the value "1,200" is ambiguous: the separator can mark thousands or a fraction; if it marks thousands, pass --thousands`,
		header + "/,1":                  "line 2: the row has 2 cells, but the header has 3",
		header + "'90s,1,2":             `line 2: the apostrophe in "'90s"`,
		header + "1.23457E+17,1,2":      "line 2: the name \"1.23457E+17\" is a long number",
		header + "/,1,\n/,1,":           `line 3: the counter "views" of "page:/" is also in line 2`,
		"/a,,2\n" + header:              "line 1: the row is above the header",
	} {
		if _, err := Parse([]byte(text), now, Options{Layout: layout}); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v", text, err)
		}
	}
	var wide []string
	for i := range namesShownMax + 1 {
		wide = append(wide, fmt.Sprint("c", i))
	}
	if _, err := Parse([]byte(strings.Join(wide, ",")), now, Options{Layout: layout}); !strings.Contains(fmt.Sprint(err), `"c99", and others`) {
		t.Errorf("with too many columns to list: got %v", err)
	}
}

func TestNotesOnTables(t *testing.T) {
	layout := layoutOf(t, false, "video:{Content}", "views=Views")
	for text, want := range map[string]string{
		"Content,Title,Views\na,A,3":    "[]",
		"Content,Title,Views,\na,A,":    "[]",
		"Content,Views,expires\na,3,1h": "sets no expiry times",
	} {
		if table, err := Parse([]byte(text), now, Options{Layout: layout}); err != nil || !strings.Contains(fmt.Sprint(table.Notes), want) {
			t.Errorf("%q: got %+v, %v", text, table, err)
		}
	}
}

func TestTextsThatStandForNoValue(t *testing.T) {
	layout, empty := layoutOf(t, false, "{Land}", "north=North", "south=South"), []string{"NA", "not stocked", "–"}
	for _, test := range []struct {
		text    string
		options Options
		want    string
	}{
		{"Land,North,South\nNA,12,not\u00A0stocked\nDE, NA ,7\nFR,–,–", Options{Layout: layout, Empty: empty}, "DE|south|7|\nNA|north|12|"},
		{`[{"Land":"DE","North":"NA","South":0}]`, Options{Layout: layout, Empty: empty}, "DE|south|0|"},
		{"group,key,value\nNA,k,1\ng,k,NA", Options{Empty: empty}, "NA|k|1|"},
		{"group,key,value\ng,k,1\ng,l,", Options{Empty: []string{""}}, "g|k|1|"},
		{"group,key,value\ng,k,1\ng,l,", Options{Empty: empty}, "pass --empty ''"},
		{"Land,North,South\nDE,n/a,7", Options{Layout: layout, Empty: empty}, "pass this text to --empty"},
	} {
		wantParsed(t, test.text, test.options, test.want)
	}
}

func TestFilesWithoutAHeader(t *testing.T) {
	const both = "a, b|views|940|\nc|views|7|"
	layout := layoutOf(t, false, "{page}", "views=views")
	for _, test := range []struct{ text, header, want string }{
		{"a, b|940\nc|7\n", "page,views", both},
		{"a, b|940", "Page, Views", "a, b|views|940|"},
		{"\n\"a, b\",940\r\nc,7", "page,views", both},
		{"1;a, b;940;x\n2;c;7;y", ",page,views,", both},
		{"940\ta, b\n7\tc", "views,page", both},
		{"a|b,940\nc,7", "page,views", "a|b|views|940|\nc|views|7|"},
		{"{1}|940", "page,views", "{1}|views|940|"},
		{"Page,Views\nc,7", "page,views", "c|views|7|"},
		{"Path,Hits\nc,7", "page,views", `line 1: in the column "views", the value "Hits"`},
		{"c|7\nd|e|8", "page,views", "line 2: the row has 3 cells"},
		{"c|7|8", "page,views", "--header has 2 columns, unlike the rows"},
		{"c|7", "page,hits", `--header lacks "views"`},
		{"c|7|8", "page,views,views", "is there twice"},
		{"c|7", "", "as in --header page,views"},

		{"{\n  \"a, b\": 940,\n  \"c\": \"7\",\n  \"d\": null\n}\n", "page,views", both},
		{`{"a, b": {"views": 940, "x": []}, "c": {"Views": 7}, "d": { }}`, "page", both},
		{`{"page": 1, "views": 2}`, "page,views", "page|views|1|\nviews|views|2|"},
		{`{"c": 7, "c": 8}`, "page,views", `entry 2: the counter "views" of "c" is also in entry 1`},
		{`{"c": {"page": "d", "views": 7}}`, "page", `entry 1: the field "page" is there twice`},
		{`{"c": [7]}`, "page,views", `entry 1: the field "views" must be a string or a number`},
		{`{"c": 7}`, "page", `no line has "views"`},
		{`{"c": 7, "d"`, "page,views", "it is not one valid JSON array or object"},
		{`{"c": 7}` + "\n" + `{"d": 8}`, "page,views", "pass no --header for JSON Lines"},
		{`[{"page": "c", "views": 7}]`, "page,views", "leave out --header"},
		{"{\n  \"c\": 7\n}", "", "as in --header page,views"},
		{"{\n  \"c\": {\n    \"views\": 7\n  }\n}", "", "as in --header page,views"},
		{"{\n  \"page\": \"c\",\n  \"views\": 7\n}", "", "c|views|7|"},
		{`[["a",1],["b",2]]`, "page,views", "it is a JSON array, whose rows must be objects"},
		{`[ [7, 1] ]`, "page,views", "it is a JSON array, whose rows must be objects"},
		{`[["a",1],["b",2]]`, "", "entry 1: want one object"},
		{"[[a]],1", "page,views", "[[a]]|views|1|"},
	} {
		wantParsed(t, test.text, Options{Layout: layout, Header: test.header}, test.want)
	}
	wantParsed(t, "g|k|ann|7", Options{Header: "group,key,user,value"}, "g|k\tann|7|")
}

func FuzzParseLayout(f *testing.F) {
	f.Add("{{p}}:{a b}", "k:{c=d}={e}")
	f.Fuzz(func(t *testing.T, group, counter string) {
		layout, err := ParseLayout(group, []string{counter}, "")
		if err != nil {
			return
		}
		var headings, cells []string
		for _, c := range layout.columns {
			headings, cells = append(headings, `"`+strings.ReplaceAll(c.name, `"`, `""`)+`"`), append(cells, "7")
		}
		text := strings.Join(headings, ",") + "\n" + strings.Join(cells, ",")
		if table, err := Parse([]byte(text), now, Options{Layout: layout}); err == nil && (len(table.rows) != 1 || table.rows[0].Value != 7) {
			t.Errorf("%q became %q", text, describe(table.rows))
		}
	})
}
