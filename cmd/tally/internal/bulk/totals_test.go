package bulk

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestRowsWithTotalsAreNotAddedUp(t *testing.T) {
	const header = "Area,Choice,Votes\n"
	const votes = "North,tea,31\nNorth,coffee,12\nSouth,tea,20\nSouth,coffee,26\nWest,tea,9\nWest,coffee,7\n"
	const sums = "poll|coffee|45|\npoll|tea|60|"
	layout := layoutOf(t, false, "poll", "{Choice}=Votes")
	for _, test := range []struct{ text, skip, want string }{
		{header + votes, "", sums},
		{header + "Gesamt,tea,60\nGesamt,coffee,45\n" + votes, "", "pass --skip 'Area=Gesamt'"},
		{header + "Gesamt,tea,60\nGesamt,coffee,45\n" + votes, "area = Gesamt", sums},
		{header + votes + ",tea,60\n,coffee,45", "", "pass --skip 'Area='"},
		{header + votes + ",tea,60\n,coffee,45", "Area=", sums},
		{header + votes + "l'an,tea,51\nl'an,coffee,38\nl'an,tea,9\nl'an,coffee,7", "", `pass --skip 'Area=l'\''an'`}, // subtotals
		{header + votes + "Part,tea,51\nPart,coffee,38\nPart,tea,9\nPart,coffee,7\nAll,tea,60\nAll,coffee,45", "", "pass --skip 'Area=All'"},
		{header + votes + "Part,tea,51\nPart,coffee,38\nPart,tea,9\nPart,coffee,7\nAll,tea,60\nAll,coffee,45", "Area=All", "pass --skip 'Area=Part'"},
		{header + votes + ",tea,51\n,coffee,38\n,tea,9\n,coffee,7\n,tea,60\n,coffee,45", "", "pass --skip 'Area='"},
		{header + "a,tea,310\nb,tea,207\nAll,tea,517", "", "pass --skip 'Area=All'"},
		{header + votes + "a,milk,310\nb,milk,207\nAll,milk,517", "", "pass --skip 'Area=All'"},
		{header + "a,tea,2000\nb,tea,3000\nc,tea,5000", "", "poll|tea|10000|"},
		{header + "a,tea,517\nb,tea,0\nc,tea,517", "", "poll|tea|1034|"},
		{header + "n,tea,6\ns,tea,4\nTotal,tea,11", "", "pass --skip 'Area=Total'"},
		{header + "n,tea,3\nSubtotal,tea,3", "", "pass --skip 'Area=Subtotal'"},
		{header + "n,tea,3\nn,tea,4\nn total,tea,7\ns,tea,1\ns total,tea,1", "", "pass --skip 'Area=n total'"},
		{header + "Esso,tea,6\nShell,tea,9\nTotal,tea,4\nTotal,milk,4\nTotal,milk,5", "", "poll|milk|9|\npoll|tea|19|"},
		{header + votes + "Source: the office", "Area=Source: the office", sums},
		{header + votes, "Area=Gesamt", "--skip 'Area=Gesamt' matches no row"},
		{header + "a,tea,2\nb,tea,2\nc,tea,4", "", "poll|tea|8|"},
		{header + "a,tea,2\nb,tea,2\nc,tea,4\na,coffee,2\nb,coffee,4\nc,coffee,2", "", "poll|coffee|8|\npoll|tea|8|"},
		{header + "a,tea,6\nb,tea,6\na,coffee,3\nb,coffee,3", "", "poll|coffee|6|\npoll|tea|12|"},
	} {
		options := Options{Layout: layout, AddUp: true}
		if label, err := ParseLabel(test.skip); err == nil {
			options.Skip = []Label{label}
		}
		var objects []string
		for line := range strings.Lines(strings.TrimPrefix(test.text, header)) {
			cells := append(strings.Split(strings.TrimSpace(line), ","), "", "")
			objects = append(objects, fmt.Sprintf(`{"Area":%q,"Choice":%q,"Votes":%q}`, cells[0], cells[1], cells[2]))
		}
		for _, text := range []string{test.text, "[" + strings.Join(objects, ",") + "]"} {
			table, err := Parse([]byte(text), now, options)
			if err == nil && describe(table.rows) != test.want || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("%q with %q: got %+v, %v", text, test.skip, table, err)
			}
		}
	}
}

func TestTotalIsNoContributor(t *testing.T) {
	layout, err := ParseLayout("{Game}", []string{"score=Points"}, "Player")
	if err != nil {
		t.Fatal(err)
	}
	for last, want := range map[string]string{"Total,120": "pass --skip 'Player=Total'", "Total,20": "<nil>", "Eve,120": "<nil>"} {
		_, err := Parse([]byte("Game,Player,Points\nq,Ann,50\nq,Bob,70\nq,"+last), now, Options{Layout: layout})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v", last, err)
		}
	}
}

// The flag in such a note would leave out all three shelves.
func TestPartOfASumGetsNoNote(t *testing.T) {
	options := Options{Layout: layoutOf(t, false, "{SKU}", "left=Pieces"), AddUp: true}
	if table, err := Parse([]byte("SKU,Shelf,Pieces\nA,n,2\nA,s,2\nA,w,4"), now, options); err != nil || table.Notes != nil {
		t.Errorf("got %+v, %v", table, err)
	}
}

func TestSkipTakesAMissingFieldForAnEmptyOne(t *testing.T) {
	options := Options{Layout: layoutOf(t, false, "{Area}", "votes=Votes"), Skip: []Label{{Column: "Area"}}}
	table, err := Parse([]byte(`[{"Votes":3},{"Area":"North","Votes":3}]`), now, options)
	if err != nil || describe(table.rows) != "North|votes|3|" {
		t.Errorf("got %+v, %v", table, err)
	}
}

// Among thousands of items, some shelves and some buyers have the sum of the others by chance.
func TestChanceIsNoTotal(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var text strings.Builder
	for i := range 3 * 3000 {
		fmt.Fprintf(&text, "%d,shelf%d,buyer%d,%d\n", i/3, i%3, random.IntN(4000), 1+random.IntN(3))
	}
	options := Options{Layout: layoutOf(t, false, "{SKU}", "left=Pieces"), AddUp: true}
	if _, err := Parse([]byte("SKU,Shelf,Buyer,Pieces\n"+text.String()), now, options); err != nil {
		t.Error(err)
	}
}
