package rafttransport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// fullRequest has a different value in every field, except for the deprecated name of the
// leader.
func fullRequest(t testing.TB) *raft.AppendEntriesRequest {
	r := &raft.AppendEntriesRequest{
		ProtocolVersion: 3, ID: []byte("n1"), Addr: []byte("a:1"),
		Term: 7, PrevLogEntry: 10, PrevLogTerm: 6, LeaderCommitIndex: 9,
		Entries: []*raft.Log{
			{Index: 11, Term: 7, Type: raft.LogCommand, Data: []byte("like"), Extensions: []byte("x"), AppendedAt: time.Unix(0, 258)},
			{Index: 12, Term: 7, Type: raft.LogNoop},
		},
	}
	for _, v := range []reflect.Value{reflect.ValueOf(*r), reflect.ValueOf(r.RPCHeader), reflect.ValueOf(*r.Entries[0])} {
		for i := range v.NumField() {
			// LogCommand is 0.
			if name := v.Type().Field(i).Name; v.Field(i).IsZero() && name != "Leader" && name != "Type" {
				t.Fatalf("field %s is new: set it here and add it to the encoding", name)
			}
		}
	}
	return r
}

func fullAnswer(t testing.TB) *raft.AppendEntriesResponse {
	r := &raft.AppendEntriesResponse{
		ProtocolVersion: 3, ID: []byte("n2"), Addr: []byte("b:2"),
		Term: 7, LastLog: 12, Success: true, NoRetryBackoff: true,
	}
	v := reflect.ValueOf(*r)
	for i := range v.NumField() {
		if v.Field(i).IsZero() {
			t.Fatalf("field %s is new: set it here and add it to the encoding", v.Type().Field(i).Name)
		}
	}
	return r
}

const (
	goldenRequest = "00000075" + "03" + "0000000000000007" + "000000000000000a" + "0000000000000006" + "0000000000000009" +
		"00000002" + "00026e31" + "0003613a31" +
		"000000000000000b" + "0000000000000007" + "0000000000000102" + "00" + "00000004" + "00000001" + "6c696b65" + "78" +
		"000000000000000c" + "0000000000000007" + "0000000000000000" + "01" + "00000000" + "00000000"
	goldenAnswer = "0000001c" + "01" + "03" + "03" + "0000000000000007" + "000000000000000c" + "00026e32" + "0003623a32"
	goldenError  = "00000003" + "02" + "6e6f"
)

func encoded(t testing.TB, r *raft.AppendEntriesRequest) []byte {
	t.Helper()
	data, err := encodeRequest(nil, r)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func readRequest(r *bufio.Reader) (*raft.AppendEntriesRequest, error) {
	message, err := readMessage(r)
	if err != nil {
		return nil, err
	}
	return decodeRequest(message)
}

func readReply(data []byte) (answer raft.AppendEntriesResponse, err error) {
	message, err := readMessage(bufio.NewReader(bytes.NewReader(data)))
	if err == nil {
		err = decodeReply(message, &answer)
	}
	return answer, err
}

func TestMessagesKeepTheirBytes(t *testing.T) {
	for _, test := range []struct {
		name string
		got  []byte
		want string
	}{
		{"request", encoded(t, fullRequest(t)), goldenRequest},
		{"answer", encodeReply(nil, raft.RPCResponse{Response: fullAnswer(t)}), goldenAnswer},
		{"error", encodeReply(nil, raft.RPCResponse{Error: errors.New("no")}), goldenError},
	} {
		if got := hex.EncodeToString(test.got); got != test.want {
			t.Errorf("%s\n%s, want\n%s", test.name, got, test.want)
		}
	}
}

func TestRequestsAreReadBack(t *testing.T) {
	many := &raft.AppendEntriesRequest{Term: 1}
	for i := range 1500 {
		many.Entries = append(many.Entries, &raft.Log{Index: uint64(i + 1), Term: 1, Data: bytes.Repeat([]byte{byte(i)}, 1+i%200), AppendedAt: time.Unix(0, int64(i+1))})
	}
	many.Entries[700].Data = bytes.Repeat([]byte("large"), 100_000)
	requests := []*raft.AppendEntriesRequest{fullRequest(t), {}, many, fullRequest(t)}
	var data []byte
	for _, r := range requests {
		data = append(data, encoded(t, r)...)
	}
	reader := bufio.NewReader(bytes.NewReader(data))
	for i, want := range requests {
		got, err := readRequest(reader)
		if err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("request %d is not what was sent", i)
		}
	}
	if _, err := readRequest(reader); err != io.EOF {
		t.Errorf("after the last request: %v, want EOF", err)
	}
}

func TestAppendingToAnEntryLeavesTheNextAlone(t *testing.T) {
	r := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: []byte("one"), Extensions: []byte("two")}}}
	got, err := readRequest(bufio.NewReader(bytes.NewReader(encoded(t, r))))
	if err != nil {
		t.Fatal(err)
	}
	_ = append(got.Entries[0].Data, "more"...)
	if string(got.Entries[0].Extensions) != "two" {
		t.Errorf("the extensions became %q", got.Entries[0].Extensions)
	}
}

func TestReplies(t *testing.T) {
	for _, test := range []struct {
		name    string
		reply   raft.RPCResponse
		answer  raft.AppendEntriesResponse
		problem string
	}{
		{"all fields", raft.RPCResponse{Response: fullAnswer(t)}, *fullAnswer(t), ""},
		{"none", raft.RPCResponse{Response: &raft.AppendEntriesResponse{}}, raft.AppendEntriesResponse{}, ""},
		{"an error and an answer", raft.RPCResponse{Response: fullAnswer(t), Error: errors.New("the disk is full")}, raft.AppendEntriesResponse{}, "the disk is full"},
		{"nothing", raft.RPCResponse{}, raft.AppendEntriesResponse{}, "Raft answered with <nil>"},
		{"another answer", raft.RPCResponse{Response: &raft.RequestVoteResponse{}}, raft.AppendEntriesResponse{}, "Raft answered with *raft.RequestVoteResponse"},
	} {
		t.Run(test.name, func(t *testing.T) {
			answer, err := readReply(encodeReply(nil, test.reply))
			var remote *remoteError
			if errors.As(err, &remote) != (test.problem != "") || remote != nil && remote.Error() != test.problem || remote == nil && err != nil {
				t.Errorf("error %v, want %q", err, test.problem)
			}
			if !reflect.DeepEqual(answer, test.answer) {
				t.Errorf("answer %+v, want %+v", answer, test.answer)
			}
		})
	}
}

// TestMalformedMessages reads messages that are cut on the connection, messages that are cut
// but have the right length, and a message with an additional byte.
func TestMalformedMessages(t *testing.T) {
	request, reply := encoded(t, fullRequest(t)), encodeReply(nil, raft.RPCResponse{Response: fullAnswer(t)})
	for n := 1; n < len(request); n++ {
		if _, err := readRequest(bufio.NewReader(bytes.NewReader(request[:n]))); err != io.ErrUnexpectedEOF {
			t.Errorf("%d bytes of a request: %v", n, err)
		}
	}
	for n := range len(request) - lengthBytes {
		if _, err := decodeRequest(request[lengthBytes:][:n]); !errors.Is(err, errMalformed) {
			t.Errorf("a request of %d bytes: %v", n, err)
		}
	}
	for n := range len(reply) - lengthBytes {
		if err := decodeReply(reply[lengthBytes:][:n], &raft.AppendEntriesResponse{}); !errors.Is(err, errMalformed) {
			t.Errorf("a reply of %d bytes: %v", n, err)
		}
	}
	if _, err := decodeRequest(append(request[lengthBytes:], 0)); !errors.Is(err, errMalformed) {
		t.Errorf("a request with another byte: %v", err)
	}
	if err := decodeReply([]byte{3}, &raft.AppendEntriesResponse{}); !errors.Is(err, errMalformed) {
		t.Errorf("a reply of kind 3: %v", err)
	}
}

func TestLargeMessagesAreRefused(t *testing.T) {
	large := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, messageBytesMax)}}}
	if _, err := encodeRequest(nil, large); err == nil {
		t.Error("it was encoded")
	}
	length := binary.BigEndian.AppendUint32(nil, messageBytesMax+1)
	if _, err := readMessage(bufio.NewReader(bytes.NewReader(length))); !errors.Is(err, errMalformed) {
		t.Errorf("it was read: %v", err)
	}
}

func FuzzDecodeRequest(f *testing.F) {
	f.Add(encoded(f, fullRequest(f))[lengthBytes:])
	f.Add(encoded(f, &raft.AppendEntriesRequest{})[lengthBytes:])
	f.Fuzz(func(t *testing.T, message []byte) {
		r, err := decodeRequest(message)
		if err != nil {
			return
		}
		if again := encoded(t, r)[lengthBytes:]; !bytes.Equal(again, message) {
			t.Fatalf("what was read is encoded as %x", again)
		}
	})
}

func FuzzDecodeReply(f *testing.F) {
	f.Add(encodeProgress())
	for _, golden := range []string{goldenAnswer, goldenError} {
		data, _ := hex.DecodeString(golden)
		f.Add(data[lengthBytes:])
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		var answer raft.AppendEntriesResponse
		if decodeReply(message, &answer) != nil {
			return
		}
		again := encodeReply(nil, raft.RPCResponse{Response: &answer})[lengthBytes:]
		const flags = 2
		if again[flags] = message[flags]; !bytes.Equal(message, again) { // unknown flags are ignored
			t.Fatalf("%+v is encoded as %x", answer, again)
		}
	})
}
