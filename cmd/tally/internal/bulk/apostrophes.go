package bulk

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A spreadsheet runs =1+1, makes 7 of 007, and a date of MARCH1. In CSV, such a name has an
// apostrophe before it. A name that ends with a space also has one after it, because spaces around
// cells are ignored. Exported files depend on how an import removes them, so that must not change.
const textMark = "'"

var months = strings.Fields(`jan january feb february mar march apr april may jun june jul july aug august
	sep sept september oct october nov november dec december`)

var (
	// A formula, an error value such as #N/A, or a character that a reader of CSV may drop.
	activeStart = regexp.MustCompile(`^([=+@"＝＋－＠\p{Z}\p{C}-]|#.*[/!?])`)
	// A number, an amount, a date or a time, in any notation.
	likeNumber = regexp.MustCompile(`(?i)^[\p{Sc}\p{Z}(%.,−]*\p{Nd}[\p{Nd}\p{Sc}\p{Z}%.,:/+'’()年月日時分秒-]*` +
		`(e[+-]?\d+|t[\d:.+-]+z?|[ap]m?|(` + strings.Join(months, "|") + `)[\d ,./:-]*)?$`)
	// Spreadsheets keep these as they are. From 12 digits on, Excel shows and saves a number as 1.23457E+11.
	ordinaryID = regexp.MustCompile(`(?i)^(0|-?[1-9]\d{0,10}|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})$`)
)

// isAltered reports whether a spreadsheet would run or change a cell with the name.
func isAltered(name string) bool {
	return !ordinaryID.MatchString(name) && (endsWithSpace(name) || isWordWithMeaning(name) ||
		activeStart.MatchString(name) || likeNumber.MatchString(name) || roundedNumber.MatchString(name))
}

// mayHaveMark reports whether an import removes an apostrophe before a name. That is so for more names
// than isAltered selects, because older exports have marked all of them. Apostrophes at the beginning do
// not count, so 'x stays as it is, and '007 gets a second one.
func mayHaveMark(name string) bool {
	name = strings.TrimLeft(name, textMark)
	first, _ := utf8.DecodeRuneInString(name)
	return name != "" && (!unicode.IsLetter(first) || endsWithSpace(name) || isWordWithMeaning(name))
}

// isWordWithMeaning reports whether a name is a truth value, or begins like a date with a month's name. Every
// name of a file passes through it, and a regular expression would take a third of an export's time.
func isWordWithMeaning(name string) bool {
	rest := strings.TrimLeftFunc(name, unicode.IsLetter)
	is := func(word string) bool { return strings.EqualFold(name[:len(name)-len(rest)], word) }
	if rest == "" {
		return is("true") || is("false")
	}
	day := strings.TrimLeft(rest, " ,./-")
	return day != "" && '0' <= day[0] && day[0] <= '9' && slices.ContainsFunc(months, is)
}

// endsWithSpace ignores apostrophes at the end.
func endsWithSpace(name string) bool {
	last, _ := utf8.DecodeLastRuneInString(strings.TrimRight(name, textMark))
	return unicode.IsSpace(last)
}

// Where the comma is the decimal mark, a spreadsheet splits rows at semicolons, even in a quoted name.
// So a formula after a semicolon gets an apostrophe, too.
var (
	innerFormula       = regexp.MustCompile(`;(['"\p{Zs}]*[=+@-])`)
	markedInnerFormula = regexp.MustCompile(`;'(['"\p{Zs}]*[=+@-])`)
)

// NumberCell returns the CSV cell in which a spreadsheet keeps all digits of a whole number.
func NumberCell(number string) string {
	if len(strings.TrimPrefix(number, "-")) > exactDigitsMax {
		return textMark + number
	}
	return number
}

// NameCell returns the CSV cell in which a spreadsheet keeps a name as text.
func NameCell(name string) string {
	if strings.Contains(name, ";") {
		name = innerFormula.ReplaceAllString(name, ";'$1")
	}
	if mayHaveMark(name) && (strings.HasPrefix(name, textMark) || isAltered(name)) {
		return markName(name)
	}
	return name
}

// unmarkCell is the inverse of NameCell.
func unmarkCell(cell string) string {
	name := unmarkName(cell)
	if strings.Contains(name, ";'") {
		name = markedInnerFormula.ReplaceAllString(name, ";$1")
	}
	return name
}

// markName adds the apostrophes at the ends of a name.
func markName(name string) string {
	switch {
	case endsWithSpace(name):
		return textMark + name + textMark
	case mayHaveMark(name):
		return textMark + name
	}
	return name
}

// unmarkName is the inverse of markName. A cell that markName does not return is a name as it is.
func unmarkName(cell string) string {
	name, marked := strings.CutPrefix(cell, textMark)
	if !marked {
		return cell
	}
	if endsWithSpace(name) {
		name = strings.TrimSuffix(name, textMark)
	}
	if markName(name) != cell {
		return cell
	}
	return name
}
