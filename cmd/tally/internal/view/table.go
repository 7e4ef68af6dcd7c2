package view

import (
	"strconv"
	"strings"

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

// Table aligns rows in columns, one line each. It quotes cells as Name does, and measures them as a
// terminal does, where a Chinese character takes two columns.
func Table(rows [][]string) string {
	const gap = 2
	widths := map[int]int{} // by column; the last cell of a row needs no padding
	for _, row := range rows {
		for i := range len(row) - 1 {
			widths[i] = max(widths[i], lipgloss.Width(Name(row[i])))
		}
	}
	var text strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			shown := Name(cell)
			text.WriteString(shown)
			if i < len(row)-1 {
				text.WriteString(strings.Repeat(" ", widths[i]-lipgloss.Width(shown)+gap))
			}
		}
		text.WriteString("\n")
	}
	return text.String()
}

// Name returns a user's text for a cell. It quotes text that a terminal would not show as it is.
func Name(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsGraphic(r) }) {
		return strconv.QuoteToGraphic(text)
	}
	return text
}
