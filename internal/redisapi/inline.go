package redisapi

import (
	"errors"
	"strconv"
	"strings"
)

var (
	errOtherProtocol = errors.New("Protocol error: this port takes commands of Redis, not HTTP or another protocol")
	errQuotes        = errors.New("Protocol error: unbalanced quotes in request")
)

// parseInline is parseCommand for a line of words, as health checks and people send it.
//
// A web page can make a browser send lines to any port. Its first line is that of an HTTP request,
// or has control characters, as TLS has. Such a line ends the connection.
func parseInline(text string, arguments []string) (_ []string, size int, err error) {
	line, _, complete := strings.Cut(text, "\n")
	size = len(line) + 1
	line = strings.TrimSuffix(line, "\r")
	if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' && r != '\t' }) {
		return arguments, 0, errOtherProtocol
	}
	if !complete {
		return arguments, 0, nil
	}
	if strings.HasPrefix(line[strings.LastIndexByte(line, ' ')+1:], "HTTP/") {
		return arguments, 0, errOtherProtocol
	}
	for count := 0; ; count++ {
		if line = strings.TrimLeft(line, " \t"); line == "" {
			return arguments, size, nil
		}
		var word string
		if word, line, err = cutWord(line); err != nil {
			return arguments, 0, err
		}
		if count == 0 && (strings.EqualFold(word, "POST") || strings.EqualFold(word, "Host:")) {
			return arguments, 0, errOtherProtocol
		}
		if count == argumentsMax {
			return arguments, 0, errTooLong
		}
		arguments = append(arguments, word)
	}
}

// cutWord removes the first word from a line. Between double quotes, a word can have escapes such as
// \n and \xff. Between single quotes, it can only have \'.
func cutWord(line string) (word, rest string, _ error) {
	mark := line[0]
	if mark != '"' && mark != '\'' {
		end := strings.IndexAny(line, " \t")
		if end < 0 {
			end = len(line)
		}
		return line[:end], line[end:], nil
	}
	var bytes []byte
	for rest = line[1:]; rest != "" && rest[0] != mark; {
		c, width := rest[0], 1
		if c == '\\' && len(rest) > 1 && (mark == '"' || rest[1] == mark) {
			c, width = unescape(rest)
		}
		bytes, rest = append(bytes, c), rest[width:]
	}
	if rest == "" || len(rest) > 1 && rest[1] != ' ' && rest[1] != '\t' {
		return "", "", errQuotes
	}
	return string(bytes), rest[1:], nil
}

// unescape reads the escape at the beginning of text.
func unescape(text string) (c byte, width int) {
	if len(text) >= 4 && text[1] == 'x' {
		if value, err := strconv.ParseUint(text[2:4], 16, 8); err == nil {
			return byte(value), 4
		}
	}
	if at := strings.IndexByte("nrtba", text[1]); at >= 0 {
		return "\n\r\t\b\a"[at], 2
	}
	return text[1], 2
}
