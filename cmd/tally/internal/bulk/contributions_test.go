package bulk

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
)

const usersHeader = "group,key,user,value,expires\n"

func TestRowsOfContributions(t *testing.T) {
	const past = "2020-01-01T00:00:00Z"
	for _, test := range []struct{ text, want, note string }{
		{"g,k,bob,1\nf,k,cy,1\ng,k,ann,1", "f|k\tcy|1|none\ng|k\tbob|1|none\ng|k\tann|1|none", ""},
		{"g,k,ann,2\ng,k,,2", "g|k\tann|2|none\ng|k|2|none", ""},
		{"g,k,,9\ng,k,ann,2", "g|k|9|none\ng|k\tann|2|none", "another value than the sum"},
		{"g,k,ann,0", "g|k\tann|0|none", "contributions of 0: 1"},
		{"g,k,ann,2," + past + "\ng,k,bob,1", "g|k\tbob|1|none", "contributions that have already expired are left out: 1"},
		{"g,k,,3\ng,k,ann,2," + past + "\ng,k,bob,1", "g|k|1|none\ng|k\tann|0|\ng|k\tbob|1|none", "contributions that have already expired"},
		{"g,k,,1," + past + "\ng,k,bob,1", "", "counters that have already expired"},
	} {
		table := parse(t, usersHeader+test.text)
		if got, notes := describe(table.rows), fmt.Sprint(table.Notes); got != test.want || !strings.Contains(notes, test.note) || test.note == "" && table.Notes != nil {
			t.Errorf("%q: got %q with the notes %s", test.text, got, notes)
		}
	}
}

func TestWrongContributions(t *testing.T) {
	crowded := strings.ReplaceAll(counters("g", 21), ",1\n", ",ann,1\n")
	for text, want := range map[string]string{
		"g,k,ann,1\ng,k,ann,2":                   `line 3: the contribution of "ann" to the counter "k" of "g" is also in line 2; pass --add-up`,
		"g,k,ann,1,1h\ng,k,ann,1":                `line 3: the contribution of "ann" to the counter "k" of "g" has another expiry`,
		"g,k,ann,1\ng,k,,1\ng,k,bob,1":           "line 3: the user is empty",
		"g,k,\"a\nb\",1":                         `line 2: the user "a\nb" contains a line break`,
		"g,k," + strings.Repeat("é", 65) + ",1":  "line 2: the user name must be",
		"g,k,ann,-9223372036854775808":           "line 2: a contribution must be at least",
		"g,k,ann,9223372036854775807\ng,k,bob,1": `line 3: with the contribution of "bob"`,
		crowded:                                  `line 22: "k1" would be the 21st counter`,
	} {
		if _, err := Parse([]byte(usersHeader+text), now, Options{}); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestRowWithoutAUserMustBeATotal(t *testing.T) {
	const contradicts = "pass --totals"
	const nullFirst = "g,k,,1\ng,k,ann,1\ng,k,bob,1"
	for _, test := range []struct {
		text    string
		options Options
		want    string // in the error; "" if the file is accepted
	}{
		{"group,key,user,value\n" + nullFirst, Options{}, contradicts},
		{"group,key,user,value\ng,k,,-1\ng,k,ann,-1\ng,k,bob,-1", Options{}, contradicts},
		{usersHeader + nullFirst + "\nh,k,ann,1", Options{}, contradicts},
		{usersHeader + nullFirst, Options{}, ""}, // an export of a counter that was decreased
		{"group,key,user,value\n" + nullFirst, Options{Totals: true}, ""},
		{"group,key,user,value\ng,k,,40\ng,k,ann,50\ng,k,bob,30", Options{}, ""},
		{"group,key,user,value\ng,k,,9\ng,k,ann,1", Options{}, ""},
	} {
		if _, err := Parse([]byte(test.text), now, test.options); (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%q with %+v: got %v", test.text, test.options, err)
		}
	}
}

func TestRepeatedRows(t *testing.T) {
	const header, refused, most = "group,key,user,value\n", "is also in line 2; pass --add-up", "9223372036854775807"
	addUp := Options{AddUp: true}
	sums, choice := Options{AddUp: true, Keys: Keys{Sums: []string{"k"}}}, Options{AddUp: true, Keys: Keys{Exclusive: [][]string{{"k", "l"}}}}
	best := Options{Keys: Keys{Sums: []string{OtherKeys}, Highest: []string{"k"}, Lowest: []string{"l"}}}
	const undecided = "name the key in --sums to sum such rows, or in --exclusive to count them once"
	for _, test := range []struct {
		text    string
		options Options
		want    string // the rows, or a part of the error
	}{
		{header + strings.Repeat("g,k,,1\n", 8), Options{}, refused},
		{header + strings.Repeat("g,k,,1\n", 8), addUp, "g|k|8|"},
		{header + "g,k,,6\ng,k,,6", Options{}, refused},
		{header + "g,k,,0\ng,k,,0", Options{}, refused},
		{header + "g,k,,6\ng,k,,-8", addUp, "g|k|-2|"},
		{"group,key,user_id,value\ng,k,ann,50\ng,k,bob,50", Options{}, refused},
		{header + "g,k,ann,1\ng,k,bob,1", Options{Users: IgnoreUsers}, refused},
		{header + "g,k,ann,1\ng,k,bob,1", Options{Users: IgnoreUsers, AddUp: true}, "g|k|2|"},
		{"\n" + strings.Repeat(`{"group":"g","key":"k","value":1}`+"\n", 2), Options{}, refused},

		{header + "g,k,ann,1\ng,k,ann,1", Options{}, undecided},
		{header + "g,k,ann,1\ng,k,ann,1", addUp, undecided},
		{header + "g,k,ann,1\ng,k,ann,1\nh,k,bob,5", addUp, undecided},
		{header + "g,k,ann,1\ng,k,ann,1\ng,l,,2\ng,l,,2", choice, "g|k\tann|1|\ng|l|4|"},
		{header + "g,k,ann,1\ng,k,ann,0", choice, "is 0 here, but 1 in line 2"},
		{header + "g,k,ann,1\ng,l,ann,1", choice, `is a second choice beside "k" in line 2`},
		{header + "g,k,ann,1\nh,l,ann,1", choice, "g|k\tann|1|\nh|l\tann|1|"},
		{header + "g,k,ann,1\ng,k,ann,1", Options{Keys: sums.Keys}, refused},
		{header + "g,k,ann,1\ng,k,ann,1", sums, "g|k\tann|2|"},
		{header + "g,k,ann,1\ng,k,ann,1", Options{AddUp: true, Keys: Keys{Sums: []string{OtherKeys}}}, "g|k\tann|2|"},
		{header + "g,k,ann,50\ng,k,ann,50", Options{}, refused},
		{header + "g,k,ann,-1\ng,k,ann,-1", Options{}, refused},

		{header + "g,k,ann,1\ng,k,ann,2", Options{}, "name the key in --highest or --lowest"},
		{header + "g,k,,1\ng,k,,2", Options{}, "name the key in --highest or --lowest"},
		{header + "g,k,,-5\ng,k,,-2\ng,k,,-8\ng,l,,4\ng,l,,1\ng,l,,6", best, "g|k|-2|\ng|l|1|"},
		{header + "g,k,ann,3\ng,k,bob,9\ng,k,ann,9\ng,k,bob,9\ng,k,ann,7", best, "g|k\tbob|9|\ng|k\tann|9|"},
		{header + "g,k,,1\ng,k,,2\ng,k,,4\ng,m,,1\ng,m,,2", Options{AddUp: true, Keys: best.Keys}, "g|k|4|\ng|m|3|"},
		{header + "g,m,,1\ng,m,,2", best, refused},
		{header + "g,k,,50\ng,k,,30\ng,k,ann,10", best, "pass --totals if the rows are totals"},

		{header + "g,k,,50\ng,k,,30\ng,k,ann,10", addUp, "pass --totals if the rows are totals"},
		{header + "g,k,,50\ng,k,,30\ng,k,ann,10", Options{AddUp: true, Totals: true}, "g|k|80|\ng|k\tann|10|"},
		{usersHeader + "g,k,,1,1h\ng,k,,1,2h", addUp, "has another expiry in line 2"},
		{header + "g,k,," + most + "\ng,k,,1", addUp, "does not fit"},
		{header + "g,k,ann,-" + most + "\ng,k,ann,-1", sums, "does not fit"},
	} {
		wantParsed(t, test.text, test.options, test.want)
	}
}

func TestMeaningOfTheColumnUser(t *testing.T) {
	for _, test := range []struct {
		text  string
		users Users
		want  string
	}{
		{usersHeader + "g,k,ann,1", DetectUsers, "g|k\tann|1|none[]"},
		{usersHeader + "g,k,ann,1", RequireUsers, "g|k\tann|1|none[]"},
		{usersHeader + "g,k,ann,1", IgnoreUsers, `g|k|1|none[the column "user" is ignored]`},
		{usersHeader + "g,k,,1", DetectUsers, "g|k|1|none[]"},
		{usersHeader + "g,k,ann,1\ng,k,bob,1", DetectUsers, "g|k\tann|1|none\ng|k\tbob|1|none[]"},
		{"group,key,user_id,value\ng,k,ann,1", DetectUsers, `g|k|1|[the column "user_id" is ignored; if it says whose`},
		{"group,key,user_id,value\ng,k,ann,1", RequireUsers, `line 1: the column "user" is missing`},
		{`{"group":"g","key":"k","value":1,"user":42}`, DetectUsers, "g|k\t42|1|[]"},
		{`{"group":"g","key":"k","value":1,"user":{}}`, DetectUsers, `line 1: the field "user" must be`},
		{`{"group":"g","key":"k","value":1,"user":{}}`, IgnoreUsers, `g|k|1|[the field "user" is ignored]`},
		{`{"group":"g","key":"k","value":1}`, RequireUsers, `line 1: the field "user" is missing`},
	} {
		table, err := Parse([]byte(test.text), now, Options{Users: test.users})
		got := fmt.Sprint(err)
		if err == nil {
			got = describe(table.rows) + fmt.Sprint(table.Notes)
		}
		if !strings.HasPrefix(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// likes returns rows for one counter. The users are not sorted.
func likes(group string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "%s,likes,u%d,1,\n", group, i*7919%100_003)
	}
	return text.String()
}

func TestPermittedChecksAFewUsersOfEachCounter(t *testing.T) {
	checked := 0
	err := parse(t, usersHeader+likes("g", 2500)).Permitted(t.Context(), &fakeCluster{batch: func(operations []counter.Operation) error {
		checked += len(operations)
		return nil
	}}, noProgress)
	if err != nil || checked != 3 {
		t.Errorf("%d operations were checked: %v", checked, err)
	}
}
