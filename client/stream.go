package client

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
)

// messageBytesMax limits the size of a message. It is three times the largest message that nodes
// send, the state of 1,000 full groups.
const messageBytesMax = 64 << 20

// message is one server-sent event (WHATWG HTML, section 9.2).
type message struct {
	event string // type, "" for the default type
	id    string // position after the message
	data  []byte // valid until the next message
}

// stream reads server-sent events. It ignores comments and the field retry.
type stream struct {
	lines *bufio.Reader
	line  []byte // scratch
	data  []byte
	read  int // length of the current message so far
}

func newStream(from io.Reader) *stream {
	return &stream{lines: bufio.NewReaderSize(from, 16<<10)}
}

// next returns the next complete message with data, or an error if the stream ends within one.
func (s *stream) next() (message, error) {
	var m message
	s.data, s.read = s.data[:0], 0
	given := false
	for {
		line, err := s.nextLine()
		if err != nil {
			return message{}, err
		}
		if len(line) == 0 {
			if given {
				m.data = s.data
				return m, nil
			}
			m, s.read = message{}, 0 // ignore messages without data
			continue
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "event":
			m.event = string(value)
		case "id":
			m.id = string(value)
		case "data":
			if given {
				s.data = append(s.data, '\n')
			}
			given = true
			s.data = append(s.data, value...)
		}
	}
}

// nextLine returns the next line without the line break, valid until the next call.
func (s *stream) nextLine() ([]byte, error) {
	s.line = s.line[:0]
	for {
		part, err := s.lines.ReadSlice('\n')
		s.read += len(part)
		switch {
		case s.read > messageBytesMax:
			return nil, fmt.Errorf("a message has more than %d bytes", messageBytesMax)
		case err == bufio.ErrBufferFull:
			s.line = append(s.line, part...)
			continue
		case err == io.EOF:
			return nil, io.ErrUnexpectedEOF
		case err != nil:
			return nil, err
		}
		s.line = append(s.line, part...)
		return bytes.TrimSuffix(s.line[:len(s.line)-1], []byte("\r")), nil
	}
}
