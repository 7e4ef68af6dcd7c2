package redisapi

import (
	"errors"
	"strconv"
	"strings"
)

// Limits of a command.
const (
	// CommandBytesMax is the size of the largest command.
	CommandBytesMax = 64 << 10
	argumentsMax    = 2000
)

// A command is an array of bulk strings:
//
//	*2\r\n $3\r\nGET\r\n $4\r\nroom\r\n        (without the spaces)
//
// Commands on a line of their own ("inline commands") are refused. A web page could send them in the
// body of an HTTP request.

var (
	errNoCommand     = errors.New("Protocol error: expected a command as an array of bulk strings")
	errTooLong       = errors.New("Protocol error: a command has at most " + strconv.Itoa(CommandBytesMax) + " bytes")
	errManyArguments = errors.New("Protocol error: a command has at most " + strconv.Itoa(argumentsMax) + " arguments")
)

// parseCommand appends the arguments of the first command in text to arguments. size is the number
// of bytes that the command takes, or 0 if it is incomplete. The arguments are substrings of text.
func parseCommand(text string, arguments []string) (_ []string, size int, err error) {
	count, at, err := parseLength(text, 0, '*')
	switch {
	case err != nil || at == 0:
		return arguments, 0, err
	case count > argumentsMax:
		return arguments, 0, errManyArguments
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
		case digit < '0' || digit > '9' || i > at+digitsMax:
			return 0, 0, errNoCommand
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

// appendValue appends a number as Redis returns stored values: as text.
func appendValue(out []byte, value int64) []byte {
	var digits [20]byte
	return appendText(out, string(strconv.AppendInt(digits[:0], value, 10)))
}

// version is the RESP version that the client chose with HELLO. The zero value means 2. Replies in
// versions 2 and 3 differ only in nulls and maps.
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

// appendError appends an error reply. word is its machine-readable prefix, such as ERR.
func appendError(out []byte, word, text string) []byte {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r", " "), "\n", " ")
	out = append(append(append(out, '-'), word...), ' ')
	return append(append(out, text...), "\r\n"...)
}
