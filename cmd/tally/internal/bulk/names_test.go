package bulk

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func usersOf(rows []Row) (users []string) {
	for _, r := range rows {
		users = append(users, r.User)
	}
	return users
}

func TestWaysToReadNames(t *testing.T) {
	const header = "group,key,value,user\n"
	for _, test := range []struct{ cell, spreadsheet, exact, note string }{
		{"ann", "ann", "ann", ""},
		{"'x", "'x", "'x", ""},
		{"12e45", "12e45", "12e45", ""},
		{`" a, ""b"" "`, ` a, "b" `, ` a, "b" `, ""},
		{`" "`, " ", " ", ""},
		{"tag:go ", "tag:go", "tag:go ", "lose the spaces"},
		{"\u00A0a", "a", "\u00A0a", "lose the spaces"},
		{`a\\b`, `a\\b`, `a\\b`, "--names mysql"},
		{"42.0", "42.0", "42.0", "formatted numbers"},
		{`"1,234,567"`, "1,234,567", "1,234,567", "formatted numbers"},
		{"10.100.200.1", "10.100.200.1", "10.100.200.1", ""},
		{"NULL", "NULL", "NULL", "NULL of a database"},
		{"id:1.23457e+17", "id:1.23457e+17", "id:1.23457e+17", "end with a rounded number"},
	} {
		text := header + "g,k,1," + test.cell + "\n"
		table := parse(t, text)
		if notes := fmt.Sprint(table.Notes); table.rows[0].User != test.spreadsheet || !strings.Contains(notes, test.note) || len(table.Notes) != min(1, len(test.note)) {
			t.Errorf("%q: got %q with the notes %s", test.cell, table.rows[0].User, notes)
		}
		if table, err := Parse([]byte(text), now, Options{Names: Exact}); err != nil || table.rows[0].User != test.exact {
			t.Errorf("%q, exactly: got %+v, %v", test.cell, table, err)
		}
	}
}

func TestApostrophesAreRemovedOnlyFromExports(t *testing.T) {
	for cell, name := range map[string]string{"'007": "007", "''007": "'007", "'1.23457E+17": "1.23457E+17", `"a;'=1"`: "a;=1", "'a '": "a "} {
		export := written([]Row{{Group: "g", Key: name, Value: 1}}, CSV)
		unsigned := "group,key,value,expires\ng," + cell + ",1,\n" // as 0.23.0, an editor or a spreadsheet writes it
		const undecided = "--names exact to keep it, or --names export to remove it"
		for _, test := range []struct {
			text         string
			names        Names
			key, refusal string
		}{
			{text: export, key: name},
			{text: strings.ReplaceAll(export, "\n", "\r\n"), key: name},
			{text: "group,key,value,expires\n\uFEFF" + export, key: name},
			{text: export, names: Exported, key: name},
			{text: export, names: Exact, refusal: "leave out --names exact"},
			{text: unsigned, refusal: undecided},
			{text: strings.Replace(unsigned, "group,key,value,expires", `"group","key","value","expires"`, 1), refusal: undecided},
			{text: written([]Row{{Group: "07", Key: "k"}}, CSV) + unsigned, refusal: undecided},
			{text: unsigned, names: Exported, key: name},
			{text: unsigned, names: Exact, key: strings.Trim(cell, `"`)},
		} {
			table, err := Parse([]byte(test.text), now, Options{Names: test.names})
			if (err == nil) != (test.refusal == "") || !strings.Contains(fmt.Sprint(err), test.refusal) || err == nil && table.rows[0].Key != test.key {
				t.Errorf("%+v: got %+v, %v", test, table, err)
			}
		}
	}
}

// Version 0.24.0 has marked every name that does not begin with a letter.
func TestOlderExportsImportRight(t *testing.T) {
	table := parse(t, "group,key,user,value,\"expires\"\ng,k,'42,1,\ng,k,''42,1,\ng,k,'90s,1,\ng,k,'/a,1,\ng,k,'x,1,\n")
	if got := usersOf(table.rows); !slices.Equal(got, []string{"42", "'42", "90s", "/a", "'x"}) {
		t.Errorf("got %q", got)
	}
}

// Exported files depend on exactly these words.
func TestWordsWithMeaning(t *testing.T) {
	want := regexp.MustCompile(`(?i)^(true$|false$|(jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|` +
		`sep(t|tember)?|oct(ober)?|nov(ember)?|dec(ember)?)[ ,./-]*\d)`)
	pieces := slices.Concat(months, strings.Split("|true|FALSE|falſe|ſep|MARCH|marc|x|é|1|٣| |,./-|:|\n|\xff", "|"))
	for _, first := range pieces {
		for _, second := range pieces {
			for _, third := range pieces[len(months):] {
				if name := first + second + third; isWordWithMeaning(name) != want.MatchString(name) {
					t.Fatalf("isWordWithMeaning(%q) is %t", name, isWordWithMeaning(name))
				}
			}
		}
	}
}

func TestRoundedNamesAreRefused(t *testing.T) {
	for _, text := range []string{
		"group,key,value\n1.23457E+17,k,1", "group;key;value\n1,23457E+17;k;1", "group,key,value,user\ng,k,1,\"1E+17\"",
		"\n" + `{"group":1.23457e+17,"key":"k","value":1}`,
	} {
		if _, err := Parse([]byte(text), now, Options{}); !strings.HasPrefix(fmt.Sprint(err), "line 2") || !strings.Contains(err.Error(), "rounded") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestIDThatBecameAFloatHasANote(t *testing.T) {
	if table := parse(t, `{"group":"g","key":"k","user":42.0,"value":1.0}`); len(table.Notes) != 1 || !strings.Contains(table.Notes[0], `1, such as "42.0"`) {
		t.Errorf("the notes are %q", table.Notes)
	}
}

// MariaDB 10.11 has written the file, with the command in the manual.
func TestOutputOfMySQL(t *testing.T) {
	data, err := os.ReadFile("testdata/mysql-batch.tsv")
	if err != nil {
		t.Fatal(err)
	}
	table, err := Parse(data, now, Options{Names: MySQL, Users: RequireUsers})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"zoë 🙂", "'90s", "tag:go ", `CORP\ann`, `"Bo", Jr.`, "=1+1", ` a\tb\\`, "1.23457E+17"}
	if got := usersOf(table.rows); !slices.Equal(got, want) || table.Notes != nil {
		t.Errorf("got %q with the notes %q", got, table.Notes)
	}
	for text, cause := range map[string]string{"group\tkey\tvalue\na\\nb\tk\t1": "control character", "group,key,value\n": "line 1: the column names have no tabs"} {
		if _, err := Parse([]byte(text), now, Options{Names: MySQL}); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
