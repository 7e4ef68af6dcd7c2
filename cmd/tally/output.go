package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"go.yaml.in/yaml/v4"

	"tally/cmd/tally/internal/view"
)

// The output formats. Scripts rely on plain, json and yaml, which must not change.
const (
	formTable = "table"
	formPlain = "plain" // no header, columns separated by tabs
	formJSON  = "json"
	formYAML  = "yaml"
)

func outputForms() []string { return []string{formTable, formPlain, formJSON, formYAML} }

// form returns the output format of this command.
func (p *program) form() string {
	switch {
	case p.settings.Output != "":
		return p.settings.Output
	case isTerminal(p.Stdout):
		return formTable
	}
	return formPlain
}

// structured reports whether the output format is JSON or YAML.
func (p *program) structured() bool { return p.form() == formJSON || p.form() == formYAML }

// document is a result in all output formats.
type document struct {
	// value is encoded as JSON or YAML. Its field names are those of the HTTP API.
	value any
	// header and rows are the table. The plain format has only the rows.
	header []string
	rows   [][]string
	// plain, if not nil, replaces rows in the plain format.
	plain [][]string
	// note is printed below the table.
	note string
}

// print writes the result of a command that has succeeded.
func (p *program) print(d document) error {
	if err := p.write(d); err != nil {
		return outputError{err}
	}
	return nil
}

func (p *program) write(d document) error {
	switch p.form() {
	case formJSON:
		return writeJSON(p.Stdout, d.value)
	case formYAML:
		return writeYAML(p.Stdout, d.value)
	case formPlain:
		if d.plain != nil {
			return writePlain(p.Stdout, d.plain)
		}
		return writePlain(p.Stdout, d.rows)
	}
	text := view.Table(append([][]string{d.header}, d.rows...))
	if d.note != "" {
		text += d.note + "\n"
	}
	_, err := io.WriteString(p.Stdout, text)
	return err
}

// showUpdates prints the pages of a ranking or the results of a live query, until there are count of
// them or ctx ends.
func showUpdates[T any](ctx context.Context, p *program, updates iter.Seq2[T, error], count int, output func(*T) document) error {
	for update, err := range updates {
		if errors.Is(err, context.Canceled) && ctx.Err() != nil {
			return nil // Ctrl-C is the normal end of a watch
		}
		if err != nil {
			return err
		}
		d := output(&update)
		if p.structured() {
			err = p.writeElement(d.value)
		} else if err = p.write(d); err == nil {
			_, err = fmt.Fprintln(p.Stdout)
		}
		if count--; err != nil || count == 0 {
			return err
		}
	}
	return nil
}

// writeElement writes one value of a watch: a line of JSON, or a document of YAML.
func (p *program) writeElement(value any) error {
	if p.form() == formJSON {
		return json.NewEncoder(p.Stdout).Encode(value)
	}
	if _, err := io.WriteString(p.Stdout, "---\n"); err != nil {
		return err
	}
	return writeYAML(p.Stdout, value)
}

func writeJSON(out io.Writer, value any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(value)
}

// writeYAML converts from JSON, which is also YAML, so that both formats have the same
// fields in the same order.
func writeYAML(out io.Writer, value any) error {
	var text bytes.Buffer
	if err := writeJSON(&text, value); err != nil {
		return err
	}
	// YAML allows U+FFFE and U+FFFF only as escapes. The library can misread the text after U+FEFF,
	// and takes U+2028 and U+2029 for line breaks.
	escaped := strings.NewReplacer("\u2028", `\u2028`, "\u2029", `\u2029`, "\uFEFF", `\uFEFF`, "\uFFFE", `\uFFFE`, "\uFFFF", `\uFFFF`).Replace(text.String())
	var node yaml.Node
	if err := yaml.Unmarshal([]byte(escaped), &node); err != nil {
		return err
	}
	unquote(&node)
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	if err := encoder.Encode(&node); err != nil {
		return err
	}
	return encoder.Close()
}

// unquote removes the JSON style, so that the encoder quotes only where necessary.
func unquote(node *yaml.Node) {
	node.Style = 0
	if node.ShortTag() == "!!str" && ambiguous(node.Value) {
		node.Style = yaml.DoubleQuotedStyle
	}
	for _, part := range node.Content {
		unquote(part)
	}
}

// ambiguous reports whether a YAML 1.1 parser may read unquoted text as another type: yes
// as true, 12:30 as 750. The encoder checks that for strings, but not for nodes. It also misses =,
// and numbers and times that Go cannot represent.
func ambiguous(text string) bool {
	if strings.IndexAny(text, "0123456789+-.=") == 0 {
		return true
	}
	written, err := yaml.Marshal(text)
	return err != nil || bytes.HasPrefix(written, []byte{'"'})
}

func writePlain(out io.Writer, rows [][]string) error {
	var text strings.Builder
	for _, row := range rows {
		text.WriteString(strings.Join(row, "\t") + "\n")
	}
	_, err := io.WriteString(out, text.String())
	return err
}
