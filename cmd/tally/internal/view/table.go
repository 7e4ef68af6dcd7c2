package view

import (
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"

	"charm.land/lipgloss/v2"
)

// Bold, Faint, Alarm and Good format text for a terminal.
func Bold(text string) string  { return lipgloss.NewStyle().Bold(true).Render(text) }
func Faint(text string) string { return lipgloss.NewStyle().Faint(true).Render(text) }
func Alarm(text string) string {
	return lipgloss.NewStyle().Bold(true).Foreground(lipgloss.Color("1")).Render(text)
}
func Good(text string) string {
	return lipgloss.NewStyle().Foreground(lipgloss.Color("2")).Render(text)
}

// fit cuts off lines that are wider than the terminal.
func fit(text string, width int) string { return lipgloss.NewStyle().MaxWidth(width).Render(text) }

// Table aligns rows in columns, one line each.
func Table(rows [][]string) string {
	var text strings.Builder
	writer := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(writer, strings.Join(row, "\t"))
	}
	_ = writer.Flush() // a strings.Builder never fails
	return text.String()
}

// Name returns a user's text for a cell. It quotes text that a terminal would not show as it is.
func Name(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsGraphic(r) }) {
		return strconv.QuoteToGraphic(text)
	}
	return text
}
