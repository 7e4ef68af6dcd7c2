// Seats sells the seats of a show, as docs/using/holds.md describes. It reads commands from
// standard input. Each can be repeated after an error, and can arrive late.
//
// Start a cluster with scripts/cluster.sh up, and run: go run ./examples/seats 127.0.0.1:8101
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"tally/client"
)

var errUsage = errors.New("enter reserve ORDER SEATS, pay ORDER SEATS, refund ORDER SEATS, cancel ORDER, " +
	"state ORDER, capacity VERSION SEATS, stop or orders")

func main() {
	tally, err := client.New(os.Args[1:], client.WithToken(os.Getenv("TALLY_TOKEN")))
	if err != nil {
		log.Fatal(err)
	}
	s := shop{tally: tally, show: "show"}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(s.answer(context.Background(), lines.Text()))
	}
}

// answer runs a command, and returns its result or its error as one line.
func (s shop) answer(ctx context.Context, line string) string {
	command, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	result, err := s.run(ctx, command, strings.Fields(rest))
	if err != nil {
		return "error: " + err.Error()
	}
	return string(result)
}

func (s shop) run(ctx context.Context, command string, args []string) (status, error) {
	switch {
	case command == "stop" && len(args) == 0:
		return stopped, s.stop(ctx)
	case command == "orders" && len(args) == 0:
		orders, err := s.orders(ctx)
		text, _ := json.Marshal(orders) // strings can always be encoded
		return status(text), err
	case command == "cancel" && len(args) == 1:
		return s.cancel(ctx, args[0])
	case command == "state" && len(args) == 1:
		return s.state(ctx, args[0])
	case len(args) == 2:
		if seats, err := strconv.ParseInt(args[1], 10, 32); err == nil {
			return s.runWithSeats(ctx, command, args[0], seats)
		}
	}
	return "", errUsage
}

func (s shop) runWithSeats(ctx context.Context, command, name string, seats int64) (status, error) {
	switch command {
	case "reserve":
		return s.reserve(ctx, name, seats)
	case "pay":
		return s.pay(ctx, name, seats)
	case "refund":
		return s.refund(ctx, name, seats)
	case "capacity":
		if version, err := strconv.ParseInt(name, 10, 64); err == nil {
			return s.resize(ctx, version, seats)
		}
	}
	return "", errUsage
}
