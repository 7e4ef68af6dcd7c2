package bulk

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tally/internal/encoding/hint"
)

// Layout says how to read a table that has a row for each thing and a column for each count.
type Layout struct {
	columns  []column
	group    template
	counters []counterColumn
	user     int // the index in columns, or -1 if the rows are no contributions
}

// counterColumn is a column with counts, and the key of its counters.
type counterColumn struct {
	key    template
	column int
}

// template is a name in which cells are inserted. Each cell stands between two texts.
type template struct {
	texts   []string
	columns []int
}

// layoutExample is the form of the flags that ParseLayout reads, for messages.
const layoutExample = `--group 'page:{Page path}' --counter views=Views --counter likes=Likes`

// ParseLayout reads a group such as page:{Page path}, and counters such as views=Views. Unless users is
// empty, it names a column, and the counts are the contributions of the users in it.
func ParseLayout(group string, counters []string, users string) (_ *Layout, err error) {
	if group == "" || len(counters) == 0 {
		return nil, errors.New("--group and --counter need each other, as in " + layoutExample)
	}
	l := &Layout{user: -1}
	if l.group, err = l.parseTemplate(group); err != nil {
		return nil, fmt.Errorf("--group %s: %w", hint.Shorten(group), err)
	}
	if users != "" {
		l.user = l.use(column{name: users, hasNames: true})
	}
	for _, text := range counters {
		if err := l.addCounter(text); err != nil {
			return nil, fmt.Errorf("--counter %s: %w", hint.Shorten(text), err)
		}
	}
	return l, nil
}

// keyAndColumn splits at the first equals sign outside braces.
var keyAndColumn = regexp.MustCompile(`(?s)^((?:\{\{|\{[^{}]*\}|[^=])+?)=(.*\S.*)$`)

func (l *Layout) addCounter(text string) error {
	parts := keyAndColumn.FindStringSubmatch(text)
	if parts == nil {
		return errors.New("want a key and the column with its values, such as views=Views")
	}
	key, err := l.parseTemplate(parts[1])
	if err != nil {
		return err
	}
	if len(l.group.columns)+len(key.columns) == 0 && l.user < 0 {
		return errors.New("every row would set the same counter; put the column that tells the rows apart into braces, as in --group 'page:{Page path}', or name it in --user-column")
	}
	name := parts[2]
	if strings.HasPrefix(name, "{") && strings.HasSuffix(name, "}") {
		name = name[1 : len(name)-1]
	}
	c := counterColumn{key, l.use(column{name: name, hasCounts: true})}
	if slices.ContainsFunc(l.counters, c.equal) {
		return errors.New("it is there twice; remove one")
	}
	l.counters = append(l.counters, c)
	return nil
}

func (c counterColumn) equal(other counterColumn) bool {
	return c.column == other.column && slices.Equal(c.key.texts, other.key.texts) && slices.Equal(c.key.columns, other.key.columns)
}

var templatePart = regexp.MustCompile(`\{\{|\}\}|\{[^{}]*[^{}\s][^{}]*\}|[{}]|[^{}]+`)

func (l *Layout) parseTemplate(text string) (template, error) {
	t := template{texts: []string{""}}
	for _, part := range templatePart.FindAllString(text, -1) {
		switch last := &t.texts[len(t.texts)-1]; {
		case part == "{", part == "}":
			return t, errors.New("put a column's name between the braces, such as {Page path}, and write a literal brace twice")
		case part == "{{", part == "}}":
			*last += part[:1]
		case part[0] == '{':
			t.columns = append(t.columns, l.use(column{name: part[1 : len(part)-1], hasNames: true}))
			t.texts = append(t.texts, "")
		default:
			*last += part
		}
	}
	return t, nil
}

// use adds a column unless the layout has it, and returns its index.
func (l *Layout) use(c column) int {
	at := indexOfColumn(l.columns, c.name)
	if at < 0 {
		at, l.columns = len(l.columns), append(l.columns, column{name: plainSpaces(c.name)})
	}
	known := &l.columns[at]
	known.hasNames, known.hasCounts = known.hasNames || c.hasNames, known.hasCounts || c.hasCounts
	return at
}

// isOnlyColumn reports whether a name is that of a column, and no counter's key. A key is often named like
// its column, and a file lacks it if that column is empty.
func (l *Layout) isOnlyColumn(name string) bool {
	hasKey := func(c counterColumn) bool { return slices.Equal(c.key.texts, []string{name}) }
	return indexOfColumn(l.columns, name) >= 0 && !slices.ContainsFunc(l.counters, hasKey)
}

// fill returns the name for a row. An empty cell is an error, because the rows that have one would
// share a name, and are usually totals or things without an ID.
func (l *Layout) fill(t template, cells []string) (string, error) {
	var name strings.Builder
	name.WriteString(t.texts[0])
	for i, column := range t.columns {
		if strings.TrimSpace(cells[column]) == "" {
			return "", fmt.Errorf("the row has counts, but its column %s is empty; fill it in, or pass %s if it is a total",
				hint.Shorten(l.columns[column].name), Label{Column: l.columns[column].name}.flag())
		}
		name.WriteString(cells[column] + t.texts[i+1])
	}
	return name.String(), nil
}

// addCounts adds a row for each count in a record.
func (t *Table) addCounts(l *Layout, r *record) {
	for _, c := range l.counters {
		cell := r.cells[c.column]
		if strings.TrimSpace(cell) == "" || t.options.isEmpty(cell) || t.options.Names == MySQL && cell == "NULL" {
			continue
		}
		row := Row{position: r.position}
		var err error
		if row.Group, err = l.fill(l.group, r.cells); err == nil {
			row.Key, err = l.fill(c.key, r.cells)
		}
		if l.user >= 0 {
			row.User = r.cells[l.user]
		}
		if err == nil {
			err = row.checkNames()
		}
		if err != nil {
			t.problems.addf(&row, "%v", err)
			return // the other counts would repeat the message
		}
		if err := t.readValue(&row, cell); err != nil {
			t.problems.addf(&row, "in the column %s, %v", hint.Shorten(l.columns[c.column].name), err)
			continue
		}
		t.rows = append(t.rows, row)
	}
}
