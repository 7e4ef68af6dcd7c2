package bulk

import "strings"

// NameCell returns the CSV cell in which a spreadsheet keeps a name as text, as in an export.
func NameCell(name string) string { return markCell(name) }

// NumberCell returns the CSV cell in which a spreadsheet keeps all digits of a whole number.
func NumberCell(number string) string {
	if len(strings.TrimPrefix(number, "-")) > exactDigitsMax {
		return textMark + number
	}
	return number
}
