package redisapi

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"tally/counter"
)

// Limits of a command.
const (
	// CommandBytesMax is the size of the largest command.
	CommandBytesMax = 64 << 10
	argumentsMax    = 2048
)

// A command is an array of bulk strings, or a line of words (see inline.go):
//
//	*2\r\n $3\r\nGET\r\n $4\r\nroom\r\n        (without the spaces)

var (
	errNoCommand = errors.New("Protocol error: expected a command as an array of bulk strings")
	// errTooLong names all limits of a command, because the parser cannot know which one matters.
	errTooLong = fmt.Errorf("Protocol error: a command or a script has at most %d bytes and %d arguments; "+
		"it may name %d keys of up to %d bytes, or %d fields of up to %d characters; values are 64-bit integers",
		CommandBytesMax, argumentsMax, counter.BatchOperationsMax, counter.RedisKeyBytesMax, counter.GroupCountersMax, counter.KeyCharactersMax)
)

// parseCommand appends the arguments of the first command in text to arguments. size is the number
// of bytes that the command takes, or 0 if it is incomplete. The arguments are substrings of text.
func parseCommand(text string, arguments []string) (_ []string, size int, err error) {
	if text != "" && text[0] != '*' {
		return parseInline(text, arguments)
	}
	if strings.HasPrefix(text, "*-") { // Redis skips a negative length, as it does 0
		_, size, err = parseLength(text, 1, '-')
		return arguments, size, err
	}
	count, at, err := parseLength(text, 0, '*')
	switch {
	case err != nil || at == 0:
		return arguments, 0, err
	case count > argumentsMax:
		return arguments, 0, errTooLong
	}
	for range count {
		length, start, err := parseLength(text, at, '$')
		switch {
		case err != nil || start == 0:
			return arguments, 0, err
		case length > CommandBytesMax:
			return arguments, 0, errTooLong
		case len(text) < start+length+2:
			return arguments, 0, nil
		case text[start+length:start+length+2] != "\r\n":
			return arguments, 0, errNoCommand
		}
		arguments = append(arguments, text[start:start+length])
		at = start + length + 2
	}
	return arguments, at, nil
}

// parseLength reads a line with a type and a number. It returns the offset after the line, or 0 if
// the line is incomplete.
func parseLength(text string, at int, kind byte) (length, next int, err error) {
	const digitsMax = 7
	for i := at; i < len(text); i++ {
		digit := text[i]
		switch {
		case i == at:
			if digit != kind {
				return 0, 0, errNoCommand
			}
		case digit == '\r' && i > at+1:
			if i+1 == len(text) {
				return 0, 0, nil
			}
			if text[i+1] != '\n' {
				return 0, 0, errNoCommand
			}
			return length, i + 2, nil
		case digit < '0' || digit > '9':
			return 0, 0, errNoCommand
		case i > at+digitsMax:
			return 0, 0, errTooLong
		default:
			length = 10*length + int(digit-'0')
		}
	}
	return 0, 0, nil
}

// The replies.

func appendStatus(out []byte, text string) []byte {
	return append(append(append(out, '+'), text...), "\r\n"...)
}

func appendInt(out []byte, value int64) []byte {
	return append(strconv.AppendInt(append(out, ':'), value, 10), "\r\n"...)
}

func appendArray(out []byte, length int) []byte {
	return append(strconv.AppendInt(append(out, '*'), int64(length), 10), "\r\n"...)
}

func appendText(out []byte, text string) []byte {
	out = append(strconv.AppendInt(append(out, '$'), int64(len(text)), 10), "\r\n"...)
	return append(append(out, text...), "\r\n"...)
}

func appendBool(out []byte, value bool) []byte {
	if value {
		return appendInt(out, 1)
	}
	return appendInt(out, 0)
}

func appendTexts(out []byte, texts []string) []byte {
	return appendEach(appendArray(out, len(texts)), texts...)
}

func appendEach(out []byte, texts ...string) []byte {
	for _, text := range texts {
		out = appendText(out, text)
	}
	return out
}

// appendValue appends a number as Redis returns stored values: as text.
func appendValue(out []byte, value int64) []byte {
	var digits [20]byte
	return appendText(out, string(strconv.AppendInt(digits[:0], value, 10)))
}

// version is the RESP version that the client chose with HELLO. The zero value means 2. Replies in
// versions 2 and 3 differ only in nulls, maps and doubles.
type version int

func (v version) appendNull(out []byte) []byte {
	if v == 3 {
		return append(out, "_\r\n"...)
	}
	return append(out, "$-1\r\n"...)
}

// appendMap begins a map. The caller then appends keys and values alternately.
func (v version) appendMap(out []byte, length int) []byte {
	if v == 3 {
		return append(strconv.AppendInt(append(out, '%'), int64(length), 10), "\r\n"...)
	}
	return appendArray(out, 2*length)
}

func (v version) appendNullArray(out []byte) []byte {
	if v == 3 {
		return v.appendNull(out)
	}
	return appendArray(out, -1)
}

func (v version) appendDouble(out []byte, number string) []byte {
	if v == 3 {
		return appendLine(out, ',', number)
	}
	return appendText(out, number)
}

// appendError appends an error reply. word is its machine-readable prefix, such as ERR.
func appendError(out []byte, word, text string) []byte { return appendLine(out, '-', word+" "+text) }

// appendLine appends a reply of one line. The text may come from a client.
func appendLine(out []byte, kind byte, text string) []byte {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r", " "), "\n", " ")
	return append(append(append(out, kind), text...), "\r\n"...)
}
