// A page taps on its socket, and repeats the tap over HTTP with the same key. It counts once. A node
// takes such requests only if its program has opted in, because they bypass middleware.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net/http"
	"strings"

	"github.com/coder/websocket"

	"tally/server"
	"tally/server/servertest"
)

const path = "/v1/groups/room/counters/likes/increase"

type result struct{ Value int }

type message struct {
	Requests int
	Status   int
	Body     result
}

func main() {
	if server.Default().SocketRequests {
		log.Fatal("sockets take requests by default")
	}
	node := must(servertest.Open(func(config *server.Config) {
		config.SocketRequests = true
		config.CPUs = 1
	}))
	defer node.Close()

	socket, _, err := websocket.Dial(context.Background(), node.URL()+"/v1/socket", nil)
	must(0, err)
	defer socket.CloseNow()
	if ready := ask(socket, `{"type":"auth"}`); ready.Requests == 0 {
		log.Fatal("the socket takes no requests")
	}
	tap := ask(socket, `{"type":"request","id":1,"method":"POST","path":"`+path+`","idempotencyKey":"tap","body":{"value":2}}`)
	if tap.Status != http.StatusOK || tap.Body.Value != 2 {
		log.Fatalf("the tap got %+v", tap)
	}

	request := must(http.NewRequest(http.MethodPost, node.URL()+path, strings.NewReader(`{"value":2}`)))
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", "tap")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	var repeated result
	must(0, json.NewDecoder(response.Body).Decode(&repeated))
	if repeated.Value != 2 {
		log.Fatalf("the repeated tap got %s, %+v", response.Status, repeated)
	}
}

func ask(socket *websocket.Conn, text string) (answer message) {
	must(0, socket.Write(context.Background(), websocket.MessageText, []byte(text)))
	_, data, err := socket.Read(context.Background())
	must(0, err)
	must(0, json.Unmarshal(data, &answer))
	return answer
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
