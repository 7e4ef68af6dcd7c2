package bulk

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"tally/fsm"
)

// fact is one count in a generated file.
type fact struct {
	thing, key, user string
	value            int64
}

// The contributions of users to this key are likes. Those to other keys are amounts.
const likeKey = "likes"

var factKeys = []string{"gifts", likeKey}

func drawFacts(t *rapid.T, users bool) []fact {
	things := []string{"a", "A", "90s", "007", "Müller", "Café, Bern", `5" disk`, "a;b|c"}
	if rapid.Bool().Draw(t, "apostrophes") {
		things = append(things, "'90s", "'x")
	}
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) fact {
		f := fact{
			thing: rapid.SampledFrom(things).Draw(t, "thing"),
			key:   rapid.SampledFrom(factKeys).Draw(t, "key"),
			value: rapid.SampledFrom([]int64{1, 1, 6, 6, 0, -1, 1200}).Draw(t, "value"),
		}
		if users {
			if f.user = rapid.SampledFrom([]string{"ann", "Zoë"}).Draw(t, "user"); f.key == likeKey {
				f.value = 1
			}
		}
		return f
	}), 1, 8).Draw(t, "facts")
}

// sumOf returns the value of each counter, and whether that needed adding up rows. It shares no code with
// the import.
func sumOf(facts []fact, prefix string) (sums map[string]int64, repeats bool) {
	sums, seen := map[string]int64{}, map[fact]bool{}
	for _, f := range facts {
		name := fact{thing: f.thing, key: f.key, user: f.user}
		if seen[name] && f.user != "" && f.key == likeKey {
			continue
		}
		repeats, seen[name] = repeats || seen[name], true
		sums[prefix+f.thing+" "+f.key] += f.value
	}
	maps.DeleteFunc(sums, func(_ string, value int64) bool { return value == 0 })
	return sums, repeats
}

// tableOf returns a header and rows. With columns, each key has a column, and facts share a row if they can.
func tableOf(facts []fact, columns bool) [][]string {
	if !columns {
		table := [][]string{{"Group", "key", "user", "value"}}
		for _, f := range facts {
			table = append(table, []string{f.thing, f.key, f.user, strconv.FormatInt(f.value, 10)})
		}
		return table
	}
	table := [][]string{append([]string{"Item name", "User", "Rate"}, factKeys...)}
	for _, f := range facts {
		at := 3 + slices.Index(factKeys, f.key)
		if last := table[len(table)-1]; last[0] != f.thing || last[1] != f.user || last[at] != "" {
			table = append(table, []string{f.thing, f.user, "1,5", "", ""})
		}
		table[len(table)-1][at] = strconv.FormatInt(f.value, 10)
	}
	return table
}

// save writes a table as CSV, or as JSON if separator is 0.
func save(t *rapid.T, table [][]string, separator rune) string {
	var out strings.Builder
	if separator == 0 {
		var objects []string
		for _, row := range table[1:] {
			object := map[string]string{}
			for i, cell := range row {
				object[table[0][i]] = cell
			}
			text, err := json.Marshal(object)
			if err != nil {
				t.Fatal(err)
			}
			objects = append(objects, string(text))
		}
		if rapid.Bool().Draw(t, "array") {
			return "[" + strings.Join(objects, ",") + "]"
		}
		return strings.Join(objects, "\n")
	}
	out.WriteString(rapid.SampledFrom([]string{"", "# Items, by name\n\n"}).Draw(t, "title"))
	w := csv.NewWriter(&out)
	w.Comma, w.UseCRLF = separator, rapid.Bool().Draw(t, "crlf")
	if err := w.WriteAll(table); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// encode returns the bytes of a file, and the encoding that its user names, which may be wrong.
func encode(t *rapid.T, text string) (data []byte, named encoding.Encoding, right bool) {
	choices := []encoding.Encoding{unicode.UTF8, charmap.Windows1252, unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)}
	used := rapid.SampledFrom(choices).Draw(t, "encoding")
	named = rapid.SampledFrom(choices[:2]).Draw(t, "named")
	data, err := used.NewEncoder().Bytes([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	isASCII := !bytes.ContainsFunc(data, func(c rune) bool { return c > 127 })
	return data, named, used == named || isASCII || slices.Contains(choices[2:], used)
}

// An import applies every row once and under its own name, or refuses the file. It refuses only for a cause
// that the generated file has.
func TestImportNeverDropsDoublesOrRenamesARow(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		users, columns := rapid.Bool().Draw(rt, "users"), rapid.Bool().Draw(rt, "columns")
		facts, prefix := drawFacts(rt, users), ""
		options := Options{NoTotals: true, AddUp: rapid.Bool().Draw(rt, "addUp"), Names: rapid.SampledFrom([]Names{Spreadsheet, Exact}).Draw(rt, "names"), Keys: Keys{Sums: []string{"gifts"}, Exclusive: [][]string{{likeKey}}}}
		if columns {
			options.Layout, prefix = layoutOf(t, users, "item:{item name}", "gifts=Gifts", "likes=Likes"), "item:"
			options.Users = map[bool]Users{true: RequireUsers, false: IgnoreUsers}[users]
		}
		separator := rapid.SampledFrom([]rune{',', ';', '\t', '|', 0}).Draw(rt, "separator")
		text := save(rt, tableOf(facts, columns), separator)
		data, named, rightEncoding := encode(rt, text)
		options.Encoding = named

		want, repeats := sumOf(facts, prefix)
		undecided := separator != 0 && options.Names != Exact && strings.Contains(text, "'90s")
		table, err := Parse(data, now, options)
		if mustRefuse := !rightEncoding || undecided || repeats && !options.AddUp; (err != nil) != mustRefuse {
			rt.Fatalf("%q: got %v", text, err)
		}
		if err != nil {
			return
		}
		cluster := newMachineCluster(fsm.HighestLevel)
		merge := Merge{Table: table, Cluster: cluster, Keys: options.Keys}
		merging := rapid.Bool().Draw(rt, "merge")
		for range 2 { // the second run must change nothing
			if merging {
				_, err = merge.Write(t.Context(), noProgress)
			} else {
				err = table.Write(t.Context(), cluster, noProgress)
			}
			if got := valuesOf(cluster.machine); err != nil || !maps.Equal(got, want) {
				rt.Fatalf("%q: got %v, %v; want %v", text, got, err, want)
			}
		}
	})
}

// valuesOf returns the counters that are not 0.
func valuesOf(machine *fsm.Machine) map[string]int64 {
	values := map[string]int64{}
	for _, g := range machine.List("", "", 1000, true).Groups {
		for _, c := range g.Counters {
			if c.Value != 0 {
				values[fmt.Sprint(g.Group, " ", c.Key)] = c.Value
			}
		}
	}
	return values
}
