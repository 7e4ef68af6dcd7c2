package counter

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Request limits, checked by the node that receives a request and again by the leader. The state
// machine also depends on GroupCountersMax, so changing that limit requires a new cluster level.
const (
	// GroupCountersMax is how many counters one group can hold.
	GroupCountersMax = 20
	// KeyCharactersMax is the longest key of a counter, in Unicode code points.
	KeyCharactersMax = 128
	// GroupBytesMax is the longest group ID, in bytes of UTF-8.
	GroupBytesMax = 128
	// BatchOperationsMax is how many operations one batch can hold.
	BatchOperationsMax = 1000
	// DeleteKeysMax is how many keys one delete can name. It is more than a group can
	// hold, because missing keys are not an error.
	DeleteKeysMax = 100
	// IdempotencyKeyCharactersMax is the longest idempotency key, in Unicode code points.
	IdempotencyKeyCharactersMax = 128
	// HoldCharactersMax is the longest ID of a hold, in Unicode code points.
	HoldCharactersMax = 128
	// UserBytesMax is the longest user name, in bytes of UTF-8.
	UserBytesMax = 128
	// NodeIDBytesMax is the maximum length of a node ID, the same as for a DNS label.
	NodeIDBytesMax = 63
	// RequestIDBytesMax is the longest request ID, in bytes.
	RequestIDBytesMax = 128
)

// CheckKey returns an error if key cannot name a counter. A key has 1 to KeyCharactersMax code
// points of valid UTF-8 and no control characters.
func CheckKey(key string) *Error {
	switch {
	case isPlain(key) && 0 < len(key) && len(key) <= KeyCharactersMax:
		return nil
	case key == "":
		return Errorf(InvalidKey, "the key is empty; give it 1 to %d characters", KeyCharactersMax)
	case !utf8.ValidString(key):
		return Errorf(InvalidKey, "the key is not valid UTF-8; encode it as UTF-8")
	case strings.ContainsFunc(key, unicode.IsControl):
		return Errorf(InvalidKey, "the key %s contains a control character; remove it", quote(key))
	case len(key) > KeyCharactersMax && utf8.RuneCountInString(key) > KeyCharactersMax:
		return Errorf(InvalidKey, "the key has %d characters; at most %d are allowed", utf8.RuneCountInString(key), KeyCharactersMax)
	}
	return nil
}

// CheckGroup returns an error if group is not a valid group ID. A group ID has 1 to
// GroupBytesMax bytes of valid UTF-8 and no control characters. It is neither "." nor "..",
// because proxies and URL parsers remove these from paths. The IDs of GroupOfKey are valid, too.
func CheckGroup(group string) *Error {
	switch {
	case isPlain(group) && 0 < len(group) && len(group) <= GroupBytesMax && group[0] != '.':
		return nil
	case isEscapedKey(group):
		return nil
	case group == "":
		return Errorf(InvalidGroup, "the group ID is empty; give it 1 to %d bytes", GroupBytesMax)
	case len(group) > GroupBytesMax:
		return Errorf(InvalidGroup, "the group ID has %d bytes; at most %d are allowed", len(group), GroupBytesMax)
	case !utf8.ValidString(group):
		return Errorf(InvalidGroup, "the group ID is not valid UTF-8; encode it as UTF-8")
	case strings.ContainsFunc(group, unicode.IsControl):
		return Errorf(InvalidGroup, "the group ID %s contains a control character; remove it", quote(group))
	case group == "." || group == "..":
		return Errorf(InvalidGroup, "the group ID %q is a path segment that proxies remove; choose another name", group)
	}
	return nil
}

// CheckPrefix returns an error if a prefix of group IDs ends with "*". Rules and tokens use such
// patterns, but as a prefix, it would silently select nothing. Stored rankings are not checked.
func CheckPrefix(prefix string) *Error {
	if strings.HasSuffix(prefix, "*") {
		return Errorf(InvalidRequest, "a prefix is plain text, not a pattern; remove the * from the end of %s", quote(prefix)).WithParam("prefix")
	}
	return nil
}

// isPlain reports whether text is printable ASCII. Most names are, and this check is much faster
// than the Unicode checks.
func isPlain(text string) bool {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' {
			return false
		}
	}
	return true
}

// isText reports whether text is UTF-8 without control characters.
func isText(text string) bool {
	return isPlain(text) || utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// CheckUser returns an error if user is not a valid user name. The empty name is valid and means
// an anonymous caller.
func CheckUser(user string) *Error {
	if len(user) > UserBytesMax || !isText(user) {
		return Errorf(InvalidRequest, "the user name must be at most %d bytes of UTF-8 without control characters", UserBytesMax)
	}
	return nil
}

// CheckNodeID returns an error if id is not a valid node ID. A node ID must be a valid DNS name,
// because it is used as the DNS name in the node's certificate.
func CheckNodeID(id string) *Error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
	valid := len(id) <= NodeIDBytesMax
	for part := range strings.SplitSeq(id, ".") {
		valid = valid && part != "" && strings.Trim(part, allowed) == "" && strings.Trim(part, "-") == part
	}
	if !valid {
		return Errorf(InvalidRequest, "the node ID %s is not a DNS name of 1 to %d letters, digits, '.', '_' or '-'", quote(id), NodeIDBytesMax).WithParam("id")
	}
	return nil
}

// CheckIdempotencyKey returns an error if key is not a valid idempotency key. The empty string
// is valid and means that the request has no key.
func CheckIdempotencyKey(key string) *Error {
	if len(key) > IdempotencyKeyCharactersMax && utf8.RuneCountInString(key) > IdempotencyKeyCharactersMax || !isText(key) {
		return Errorf(InvalidRequest, "the idempotency key must be at most %d characters of UTF-8 without control characters; use a UUID", IdempotencyKeyCharactersMax)
	}
	return nil
}

// CheckHold returns an error if id is not a valid ID of a hold.
func CheckHold(id string) *Error {
	if id == "" || utf8.RuneCountInString(id) > HoldCharactersMax || !isText(id) {
		return Errorf(InvalidRequest, "the ID of a hold must be 1 to %d characters of UTF-8 without control characters", HoldCharactersMax).WithParam("hold")
	}
	return nil
}

// ParseValue parses an int64 in plain decimal: -?(0|[1-9][0-9]*). It refuses plus signs, spaces,
// leading zeros, fractions and exponents, so that no value is rounded.
func ParseValue(text string) (int64, *Error) {
	digits := strings.TrimPrefix(text, "-")
	plain := digits != "" && (digits == "0" || digits[0] != '0')
	for _, c := range []byte(digits) {
		plain = plain && '0' <= c && c <= '9'
	}
	if !plain {
		return 0, Errorf(InvalidValue, "%s is not a whole number in plain decimal, such as 7, -7 or \"7\"", quote(text))
	}
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, Errorf(InvalidValue, "%s does not fit a signed 64-bit integer (-9223372036854775808 to 9223372036854775807)", quote(text))
	}
	return value, nil
}

// quote quotes text for an error message and shortens it if it is long.
func quote(text string) string {
	const charactersMax = 40
	if utf8.RuneCountInString(text) <= charactersMax {
		return strconv.Quote(text)
	}
	return strconv.Quote(string([]rune(text)[:charactersMax])) + "..."
}
