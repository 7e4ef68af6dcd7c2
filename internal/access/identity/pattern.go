package identity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"tally/counter"
)

// userPlaceholder stands for the user in the patterns of groups.
const userPlaceholder = "{sub}"

// anyName is in no pattern, so only a * or another placeholder matches it.
const anyName = "\x00"

// groupPattern is a pattern of a rule, or of the claim "groups".
type groupPattern struct {
	text     string
	pattern  counter.Pattern
	personal bool // text contains userPlaceholder
	// separators are the characters that mark where the user's name ends or begins. A name that
	// contains one could reach the groups of another name. separateUsers sets them.
	separators string
	// splitsGuests means that the text before {sub} could match the prefix of a guest's name.
	splitsGuests bool
	// between is set if the pattern is one of a pair that gives a group to both users that it names.
	// It is the separator between the two names, which * then does not match.
	between string
}

func newGroupPattern(text string) *groupPattern {
	return &groupPattern{text: text, pattern: counter.ParsePattern(text), personal: strings.Contains(text, userPlaceholder)}
}

// grants reports whether the pattern gives the groups to the user.
func (g *groupPattern) grants(user string, groups scope) bool {
	return g.matches(user, groups) && !g.excludes(user)
}

// matches is grants without regard to the separators.
func (g *groupPattern) matches(user string, groups scope) bool {
	if g.between != "" && (groups.prefix || !g.hasTwoNames(groups.group)) {
		return false
	}
	if g.personal {
		return groups.matches(g.pattern.With(userPlaceholder, user))
	}
	return groups.matches(g.pattern)
}

// hasTwoNames reports whether a text has as many separators as g, which is one of a pair.
func (g *groupPattern) hasTwoNames(text string) bool {
	return strings.Count(text, g.between) == strings.Count(g.text, g.between)
}

// excludes reports whether the name could be confused with another. The names of guests contain a
// colon, but have a fixed form, so the names that equal one of their halves are excluded instead.
func (g *groupPattern) excludes(user string) bool {
	switch {
	case user+":" == guestPrefix:
		return strings.Contains(g.separators, ":")
	case g.splitsGuests && IsGuestName(guestPrefix+user):
		return true
	}
	return strings.ContainsAny(user, g.separators) && !IsGuestName(user)
}

// checkName returns an error if only the user's name keeps one of the patterns from granting the groups.
func checkName(patterns []*groupPattern, user string, groups scope) *counter.Error {
	for _, g := range patterns {
		if g.excludes(user) && g.matches(user, groups) {
			return insufficient("the pattern %q grants nothing to the name %q, which could reach the groups of other users; give the user another name, or put a character beside {sub} that no name contains", g.text, user)
		}
	}
	return nil
}

// includes reports whether g matches every group that other matches for the same user.
func (g *groupPattern) includes(other *groupPattern) bool {
	if g.between != "" && other.text != g.text && (strings.Contains(other.text, "*") || !g.hasTwoNames(other.text)) {
		return false
	}
	return g.pattern.With(userPlaceholder, anyName).Match(strings.ReplaceAll(other.text, userPlaceholder, anyName))
}

// isAnchored reports whether the pattern begins with fixed text, and has a separator before the name.
// Otherwise, users would choose the beginning of their groups' IDs by choosing their names.
func (g *groupPattern) isAnchored() bool {
	before, _ := g.sides()
	return !g.personal || before != "" && before[0] != '*' && isSeparator(lastCharacter(before))
}

// isCapturable reports whether g reaches groups of common for some names, but not for all. For example,
// "room:{sub}" gives "room:lobby" to the user lobby, whereas "room:*" has a group of every user.
func (g *groupPattern) isCapturable(common *groupPattern) bool {
	return g.personal && !common.personal && g.overlaps(common) &&
		!newGroupPattern(strings.ReplaceAll(g.text, userPlaceholder, anyName)).overlaps(common)
}

// pairSeparator returns the separator if g and second are like "dm:{sub}:*" and "dm:*:{sub}", else "".
func (g *groupPattern) pairSeparator(second *groupPattern) string {
	start, after, _ := strings.Cut(g.text, userPlaceholder)
	separator := firstCharacter(after)
	if isSeparator(separator) && after == separator+"*" && !strings.Contains(start, "*") && second.text == start+"*"+separator+userPlaceholder {
		return separator
	}
	return ""
}

// overlaps reports whether some group matches both patterns, for any users.
func (g *groupPattern) overlaps(other *groupPattern) bool {
	a, b := strings.ReplaceAll(g.text, userPlaceholder, "*"), strings.ReplaceAll(other.text, userPlaceholder, "*")
	if !strings.Contains(a, "*") || !strings.Contains(b, "*") {
		return counter.ParsePattern(a).Match(b) || counter.ParsePattern(b).Match(a)
	}
	return canOverlap(a, b)
}

// separateUsers adds to a and b the separators without which they could give one group to two users.
// It returns an error if no separators can prevent that. A pair gives a group to two users on purpose.
func separateUsers(a, b *groupPattern) error {
	if separator := cmp.Or(a.pairSeparator(b), b.pairSeparator(a)); separator != "" {
		a.between, b.between = separator, separator
		a.addSeparator(separator)
		b.addSeparator(separator)
		return nil
	}
	aBefore, aAfter := a.sides()
	bBefore, bAfter := b.sides()
	if !canOverlap(aBefore+"*"+aAfter, bBefore+"*"+bAfter) {
		return nil
	}
	sameStart := aBefore == bBefore && !strings.Contains(aBefore, "*")
	sameEnd := aAfter == bAfter && !strings.Contains(aAfter, "*")
	// If two names begin at the same place of a group ID, the longer name contains the character that
	// follows the shorter name. The same holds in reverse for names that end at the same place.
	var forA, forB string
	switch {
	case sameStart && sameEnd:
		return nil
	case sameStart:
		forA, forB = firstCharacter(bAfter), firstCharacter(aAfter)
	case sameEnd:
		forA, forB = lastCharacter(bBefore), lastCharacter(aBefore)
		a.splitsGuests = a.splitsGuests || forB == ":"
		b.splitsGuests = b.splitsGuests || forA == ":"
	default:
		return errSharedGroups(a, b)
	}
	if strings.Contains(forA+forB, "*") || hasLetterOrDigit(forA+forB) {
		return errSharedGroups(a, b)
	}
	a.addSeparator(forA)
	b.addSeparator(forB)
	return nil
}

func (g *groupPattern) addSeparator(character string) {
	if !strings.Contains(g.separators, character) {
		g.separators += character
	}
}

// sides returns the text before and after the first placeholder. Further placeholders become *.
func (g *groupPattern) sides() (before, after string) {
	before, after, _ = strings.Cut(g.text, userPlaceholder)
	return before, strings.ReplaceAll(after, userPlaceholder, "*")
}

// canOverlap reports whether some group matches two patterns, each of which contains a *.
func canOverlap(a, b string) bool {
	aStart, aEnd := a[:strings.Index(a, "*")], a[strings.LastIndex(a, "*")+1:]
	bStart, bEnd := b[:strings.Index(b, "*")], b[strings.LastIndex(b, "*")+1:]
	return (strings.HasPrefix(aStart, bStart) || strings.HasPrefix(bStart, aStart)) &&
		(strings.HasSuffix(aEnd, bEnd) || strings.HasSuffix(bEnd, aEnd))
}

func isSeparator(character string) bool {
	return character != "" && character != "*" && !hasLetterOrDigit(character)
}

func hasLetterOrDigit(text string) bool {
	return strings.ContainsFunc(text, func(c rune) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) })
}

func firstCharacter(text string) string {
	_, size := utf8.DecodeRuneInString(text)
	return text[:size]
}

func lastCharacter(text string) string {
	_, size := utf8.DecodeLastRuneInString(text)
	return text[len(text)-size:]
}

func errSharedGroups(a, b *groupPattern) error {
	if a.text == b.text {
		return fmt.Errorf(`the pattern %q can give one group to two users; put * on only one side of {sub}, with a separator between them, as in "user:{sub}:*"`, a.text)
	}
	return fmt.Errorf(`the patterns %q and %q can give one group to two users; begin them with different text, as in "cart:{sub}" and "wallet:{sub}"`, a.text, b.text)
}

// personalPatterns are the patterns with a placeholder in one file of rules, or in one token.
type personalPatterns []*groupPattern

// add calls separateUsers for each personal pattern, with itself and with all that were added before.
func (p *personalPatterns) add(patterns []*groupPattern) error {
	for _, pattern := range patterns {
		if !pattern.personal {
			continue
		}
		*p = append(*p, pattern)
		for _, other := range slices.Backward(*p) {
			if err := separateUsers(other, pattern); err != nil {
				return err
			}
		}
	}
	return nil
}
