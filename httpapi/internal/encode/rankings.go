package encode

import (
	"tally/counter"
	"tally/internal/encoding/opjson"
)

// AppendDeclaration appends {"name","prefix","key" without the closing brace.
func AppendDeclaration(out []byte, r *counter.Ranking) []byte {
	out = opjson.AppendString(append(out, `{"name":`...), r.Name)
	out = opjson.AppendString(append(out, `,"prefix":`...), r.Prefix)
	return opjson.AppendStringField(out, "key", r.Key)
}

// AppendRanks appends a page of a ranking without the closing brace. For a ranking of groups that is
// {"name","prefix","key","revision","count","sum","entries","next", without "sum" for a parent. For
// the contributors of the named counter it is {"group","key","revision","count","entries","next".
func AppendRanks(out []byte, name counter.Name, page *counter.RankPage, quoted bool) []byte {
	entry := `{"group":`
	if page.Ranking.Name != "" {
		out = AppendDeclaration(out, &page.Ranking)
	} else {
		entry = `{"user":`
		out = opjson.AppendStringField(opjson.AppendString(append(out, `{"group":`...), name.Group), "key", name.Key)
	}
	out = opjson.AppendNumberField(out, "revision", page.Revision)
	out = opjson.AppendNumberField(out, "count", page.Count)
	switch {
	case page.Sum != nil && quoted:
		out = append(page.Sum.Append(append(out, `,"sum":"`...), 10), '"')
	case page.Sum != nil:
		out = page.Sum.Append(append(out, `,"sum":`...), 10)
	}
	out = append(out, `,"entries":[`...)
	for _, e := range page.Entries {
		out = opjson.AppendString(append(opjson.Comma(out), entry...), e.ID)
		out = opjson.AppendValue(append(out, `,"value":`...), e.Value, quoted)
		out = append(opjson.AppendNumberField(out, "rank", e.Rank), '}')
	}
	return AppendNext(append(out, ']'), page.More, page.Cursor)
}
