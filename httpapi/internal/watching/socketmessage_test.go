package watching

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/gobwas/ws"

	"tally/httpapi/internal/decode"
)

func FuzzClientMessage(f *testing.F) {
	f.Add(`{"type":"auth","token":"a.b.c","user":"ann"}`)
	f.Add(`{"type":"query","id":1,"consistency":"stale","body":{"reads":[{"group":"g"}]}}`)
	f.Add(`{"body":{"groups":[{"group":"g"}]},"confirms":true,"id":2,"type":"watch"}`)
	f.Add(`{"type":"end","id":9007199254740991}`)
	f.Add(`{"type":"request","id":3,"method":"PUT","path":"/v1/groups/a%2Fb/counters?int64=string","idempotencyKey":"k","headers":{"if-none-match":"*"},"body":{}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var body decode.Body
		body.WriteString(text)
		m, err := decodeClientMessage(&body)
		if m.id < 0 || m.id > subscriptionIDMax || err != nil && (err.Detail == "" || err.Code.Info().Status != 400) {
			t.Fatalf("%q gave %+v and %v", text, m, err)
		}
		if err != nil {
			return
		}
		var want struct {
			Type, Token, User string
			Body              json.RawMessage
		}
		if json.Unmarshal([]byte(text), &want) != nil || m.kind != want.Type || m.token != want.Token || m.user != want.User ||
			!bytes.Equal(m.body, want.Body) || (m.id == 0) != (m.kind == "auth") {
			t.Errorf("%q gave %+v, want %+v", text, m, want)
		}
	})
}

// The size of a frame's header changes after 125 and after 65,535 bytes.
func TestFramesOfAnySize(t *testing.T) {
	var frames []byte
	sizes := []int{0, 1, 125, 126, 65535, 65536}
	for i, size := range sizes {
		frames = appendFrame(frames, ws.OpText, bytes.Repeat([]byte{byte('a' + i)}, size))
	}
	rest := bytes.NewBuffer(frames)
	for i, size := range sizes {
		header, err := ws.ReadHeader(rest)
		payload := rest.Next(int(header.Length))
		if err != nil || !header.Fin || !bytes.Equal(payload, bytes.Repeat([]byte{byte('a' + i)}, size)) {
			t.Fatalf("a frame of %d bytes became %+v, %v", size, header, err)
		}
	}
	if rest.Len() != 0 {
		t.Errorf("%d bytes are left", rest.Len())
	}
}
