package bulk

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tally/internal/testkit/need"
)

func TestRowsWithTotalsAreNotAddedUp(t *testing.T) {
	const header = "Area,Choice,Votes\n"
	const votes = "North,tea,31\nNorth,coffee,12\nSouth,tea,20\nSouth,coffee,26\nWest,tea,9\nWest,coffee,7\n"
	const sums = "poll|coffee|45|\npoll|tea|60|"
	layout := layoutOf(t, false, "poll", "{Choice}=Votes")
	for _, test := range []struct{ text, skip, want string }{
		{votes, "", sums},
		{"Gesamt,tea,60\nGesamt,coffee,45\n" + votes, "", "its 45 is the sum"},
		{"Gesamt,tea,60\nGesamt,coffee,45\n" + votes, "area = Gesamt", sums},
		{votes + ",tea,60\n,coffee,45", "Area=", sums},
		{votes + "Part,tea,51\nAll,tea,60", "Area=All", "its 51 is the sum"},
		{"Nord,tea,6\nSumme,tea,13\nSüd,tea,7", "", "its 13 is the sum"},
		{"a,tea,6\nb,tea,6", "", "poll|tea|12|"},
		{"a,tea,5\nb,tea,-5\nc,tea,0", "", "poll|tea|0|"},
		{"Esso,tea,6\nShell,tea,9\nTotal,tea,40", "", "poll|tea|55|"},
		{votes + "Source: the office", "Area=Source: the office", sums},
		{votes, "Area=l'an", `--skip 'Area=l'\''an' matches no row`},
		{votes, "Areas=", `"Areas"`},
	} {
		options := Options{Layout: layout, AddUp: true}
		if label, err := ParseLabel(test.skip); err == nil {
			options.Skip = []Label{label}
		}
		var objects []string
		for line := range strings.Lines(test.text) {
			cells := append(strings.Split(strings.TrimSpace(line), ","), "", "")
			objects = append(objects, fmt.Sprintf(`{"Area":%q,"Choice":%q,"Votes":%q}`, cells[0], cells[1], cells[2]))
		}
		wantParsed(t, header+test.text, options, test.want)
		wantParsed(t, "["+strings.Join(objects, ",")+"]", options, test.want)
	}
}

func TestErrorShowsTheTotalAndBothFlags(t *testing.T) {
	const file = "Artikel;Lager;Stück\nA-1;Nord;6\nA-1;Süd;7\nA-1;Summe;13\n"
	options := Options{Layout: layoutOf(t, false, "{Artikel}", "n=Stück"), AddUp: true}
	wantParsed(t, file, options, `line 4: "A-1;Summe;13" may be a total, because its 13 is the sum of its counter's other rows from line 2 to line 3; `+
		`leave out all totals and subtotals with --skip 'COLUMN=TEXT', or pass --no-totals`)
	options.NoTotals = true
	wantParsed(t, file, options, "A-1|n|26|")
}

func TestTotalIsNoBestValue(t *testing.T) {
	const file = "Post,Day,Views\n1,Mon,10\n1,Tue,30\n1,Total,40\n"
	layout := layoutOf(t, false, "e:{Post}", "peak=Views")
	highest, lowest := Keys{Highest: []string{"peak"}}, Keys{Lowest: []string{"peak"}}
	for _, options := range []Options{{Keys: highest}, {Keys: lowest}, {Keys: highest, AddUp: true}} {
		options.Layout = layout
		wantParsed(t, file, options, `line 4: "1,Total,40" may be a total, because its 40 is the sum of its counter's other rows from line 2 to line 3; `+totalAdvice)
	}
	wantParsed(t, file, Options{Layout: layout, Keys: highest, Skip: []Label{{"Day", "Total"}}}, "e:1|peak|30|")
	wantParsed(t, file, Options{Layout: layout, Keys: highest, NoTotals: true}, "e:1|peak|40|")

	// An export has one row for each user, so a merge of best scores combines none of its rows.
	const scores = "group,key,user,value\ng,peak,,9\ng,peak,ann,1\ng,peak,bob,2\ng,peak,cy,3\n"
	wantParsed(t, scores, Options{Keys: highest}, "g|peak|9|\ng|peak\tann|1|\ng|peak\tbob|2|\ng|peak\tcy|3|")
	wantParsed(t, scores+"g,peak,ann,7", Options{Keys: highest}, `line 5: "g,peak,cy,3" may be a total`)
}

func TestErrorNamesTheLinesThatATotalSums(t *testing.T) {
	layout, err := ParseLayout("game", []string{"score=Points"}, "Player")
	if err != nil {
		t.Fatal(err)
	}
	for rows, want := range map[string]string{
		"Ann,50\nBob,70\nCy,9\nAll,129": "from line 2 to line 4;",
		"All,129\nAnn,50\nBob,70\nCy,9": "from line 3 to line 5;",
		"Ann,50\nAll,129\nBob,70\nCy,9": "from line 2 to line 5;",
		",240\nAnn,50\nBob,70\nAll,120": "from line 3 to line 4;",
	} {
		for _, addUp := range []bool{false, true} {
			wantParsed(t, "Player,Points\n"+rows, Options{Layout: layout, AddUp: addUp}, want)
		}
	}
}

func TestTotalIsNoContributor(t *testing.T) {
	layout, err := ParseLayout("{Game}", []string{"score=Points"}, "Player")
	if err != nil {
		t.Fatal(err)
	}
	const file, rows = "Game,Player,Points\nq,Ann,50\nq,Bob,70\n", "q|score\tAnn|50|\nq|score\tBob|70|\n"
	sums := Options{Layout: layout, AddUp: true, Keys: Keys{Sums: []string{"score"}}}
	wantParsed(t, file+"q,合計,120", Options{Layout: layout}, `line 4: "q,合計,120" may be a total`)
	wantParsed(t, file+"q,Eve,120", Options{Layout: layout, NoTotals: true}, rows+"q|score\tEve|120|")
	wantParsed(t, file+"q,Eve,120\nq,Total,9", Options{Layout: layout}, rows+"q|score\tEve|120|\nq|score\tTotal|9|")
	wantParsed(t, file+"q,Team A,120\nq,Cy,9", sums, `line 4: "q,Team A,120" may be a total`)
	wantParsed(t, file+"q,Ann,7\nq,Summe,127", Options{Layout: layout, Keys: Keys{Highest: []string{"score"}}}, `line 5: "q,Summe,127" may be a total`)
	wantParsed(t, file+"q,,120", sums, rows+"q|score|120|")
}

func TestSkipInJSON(t *testing.T) {
	options := Options{Layout: layoutOf(t, false, "{Area}", "votes=Votes"), Skip: []Label{{Column: "Area"}, {"sum", "true"}}}
	wantParsed(t, `[{"Votes":3},{"Area":"North","Votes":3,"sum":false},{"Area":"All","Votes":3,"sum":true}]`, options, "North|votes|3|")
	wantParsed(t, `{"group":"g","key":"k","value":1}`, Options{Skip: options.Skip[:1]}, "matches no row")
	wantParsed(t, `[{"Votes":3},{"Area":"North","Votes":3,"sum":[1,2]},{"Area":"All","Votes":3,"sum":true}]`, options, "North|votes|3|")
}

// The other rows would become permanent, or lose their users.
func TestSkipDoesNotExcuseIgnoringAColumn(t *testing.T) {
	options := Options{Skip: []Label{{"ttl", "0"}}}
	wantParsed(t, "group,key,value,ttl\na,k,1,0\nb,k,1,60", options, `rename it to "expires"`)
	wantParsed(t, `[{"group":"a","key":"k","value":1,"ttl":0},{"group":"b","key":"k","value":1,"ttl":60}]`, options, `rename it to "expires"`)
	options = Options{Layout: layoutOf(t, false, "{post}", "likes=n"), AddUp: true, Skip: []Label{{"user", "bot"}}}
	wantParsed(t, "post,user,n\na,bot,1\na,ann,1\na,ann,1", options, "pass --contributions")
	options.Users = IgnoreUsers
	wantParsed(t, "post,user,n\na,bot,1\na,ann,1\na,bob,1", options, "a|likes|2|")
}

// parseColumn combines values for one counter. It adds them up, unless keys says otherwise.
func parseColumn(values []int64, keys Keys) error {
	var text strings.Builder
	for _, value := range values {
		fmt.Fprintln(&text, "g,k,", value)
	}
	_, err := Parse([]byte(text.String()), now, Options{Header: "group,key,value", AddUp: keys.keepOf("k") == 0, Keys: keys})
	return err
}

// Every short list of values is refused exactly if the rule says so.
func TestRuleForTotals(t *testing.T) {
	isAmbiguous := func(values []int64) bool {
		for at, value := range values {
			others := slices.Delete(slices.Clone(values), at, at+1)
			for first, sum := range others {
				for _, next := range others[first+1:] {
					if sum += next; sum == value && value != 0 {
						return true
					}
				}
			}
		}
		return false
	}
	var extend func(values []int64)
	extend = func(values []int64) {
		for _, value := range []int64{-3, -1, 0, 2, 3, 7} {
			values := append(values, value)
			for _, keys := range []Keys{{}, {Highest: []string{"k"}}, {Lowest: []string{"k"}}} {
				if err := parseColumn(values, keys); (err != nil) != isAmbiguous(values) {
					t.Fatalf("%v with %+v: got %v", values, keys, err)
				}
			}
			if len(values) < 5 {
				extend(values)
			}
		}
	}
	extend(nil)
}

var shownRow = regexp.MustCompile(`(?m)^line \d+: "\w+,(\w+),-?\d+" may be a total`)

// The user of this test skips the totals that an error shows, and tries again.
func TestFileWithTotalsIsExactOrRefused(t *testing.T) {
	layout, exact := layoutOf(t, false, "{sku}", "left=pieces"), 0
	const seeds = 500
	for seed := range uint64(seeds) {
		lines, want := reportWithTotals(rand.New(rand.NewPCG(seed, 0)))
		text, options := "sku,shelf,pieces\n"+strings.Join(lines, "\n"), Options{Layout: layout, AddUp: true}
		table, err := Parse([]byte(text), now, options)
		for err != nil {
			skips := len(options.Skip)
			for _, shown := range shownRow.FindAllStringSubmatch(err.Error(), -1) {
				if strings.HasPrefix(shown[1], "sum") {
					options.Skip = append(options.Skip, Label{"shelf", shown[1]})
				}
			}
			if len(options.Skip) == skips { // the rows are sums by chance
				break
			}
			table, err = Parse([]byte(text), now, options)
		}
		if err == nil && describe(table.rows) != want || err != nil && !shownRow.MatchString(err.Error()) {
			t.Fatalf("seed %d: got %q, %v from\n%s\nwant %s", seed, describe(cmp.Or(table, new(Table)).rows), err, text, want)
		} else if err == nil {
			exact++
		}
	}
	if exact < seeds/3 {
		t.Errorf("only %d of %d files were imported", exact, seeds)
	}
}

// reportWithTotals returns the rows of up to three items, with their right sums. Each item has sections with
// several shelves. The totals of sections and items, if there are any, stand anywhere outside other sections.
func reportWithTotals(random *rand.Rand) (lines []string, want string) {
	var items [][]string
	var sums []string
	scale, offset := []int{5, 1000, 1e9}[random.IntN(3)], random.IntN(2)
	for item := range 1 + random.IntN(3) {
		row := func(shelf string, value int) string { return fmt.Sprintf("i%d,%s,%d", item, shelf, value) }
		var sections [][]string
		var totals []string
		total := 0
		for section := range 1 + random.IntN(3) {
			var rows []string
			subtotal := 0
			for shelf := range 2 + random.IntN(3) {
				value := random.IntN(scale) - offset*scale/4
				rows, subtotal = append(rows, row(fmt.Sprintf("s%d_%d", section, shelf), value)), subtotal+value
			}
			switch sum := row(fmt.Sprintf("sum%d_%d", item, section), subtotal); random.IntN(3) {
			case 0:
				rows = slices.Insert(rows, random.IntN(len(rows)+1), sum)
			case 1:
				totals = append(totals, sum)
			}
			sections, total = append(sections, rows), total+subtotal
		}
		if random.IntN(2) == 0 {
			totals = append(totals, row("sum"+strconv.Itoa(item), total))
		}
		for _, sum := range totals {
			sections = slices.Insert(sections, random.IntN(len(sections)+1), []string{sum})
		}
		items, sums = append(items, slices.Concat(sections...)), append(sums, fmt.Sprintf("i%d|left|%d|", item, total))
	}
	for len(items) > 0 { // mixes the items, and keeps the order of each
		at := random.IntN(len(items))
		if lines, items[at] = append(lines, items[at][0]), items[at][1:]; len(items[at]) == 0 {
			items = slices.Delete(items, at, at+1)
		}
	}
	return lines, strings.Join(sums, "\n")
}

func TestSearchForTotalsHasALimit(t *testing.T) {
	need.Slow(t)
	for rows, want := range map[int]string{9_999: "<nil>", 10_100: "too many rows for one counter"} {
		if err := parseColumn(append(slices.Repeat([]int64{2}, rows), 1e9+1), Keys{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%d rows: got %v", rows, err)
		}
	}
	if err := parseColumn(slices.Repeat([]int64{1}, 100_000), Keys{}); err != nil {
		t.Errorf("a log of events: %v", err)
	}
}
