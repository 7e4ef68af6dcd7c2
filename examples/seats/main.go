// Seats sells 100 seats. Enter "reserve ORDER", and within 10 minutes "pay ORDER" or "cancel ORDER".
// After an error, repeat the command: it counts once, for a week. An expired order needs a new name.
// Start a cluster with scripts/cluster.sh up, and run: go run ./examples/seats 127.0.0.1:8101
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"tally/client"
	"tally/counter"
)

const week = 7 * 24 * time.Hour

func main() {
	c, err := client.New(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	ctx, seat := context.Background(), map[string]int64{"seats": 1}
	_, err = c.Set(ctx, "show", map[string]int64{"seats": 100}, client.IfAbsent())
	if err != nil && !errors.Is(err, counter.RevisionMismatch) {
		log.Print(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var command, order string
		if words := strings.Fields(lines.Text()); len(words) == 2 {
			command, order = words[0], words[1]
		}
		switch command {
		case "reserve":
			_, err = c.Decrease(ctx, "show", seat, client.Min(0), client.Hold(order), client.TTL(10*time.Minute), client.Once("reserve "+order, week))
		case "pay":
			_, err = c.ConfirmHold(ctx, "show", order, client.Once("pay "+order, week))
		case "cancel":
			_, err = c.ReleaseHold(ctx, "show", order)
		default:
			err = errors.New("enter reserve ORDER, pay ORDER or cancel ORDER")
		}
		if errors.Is(err, counter.AlreadyApplied) {
			err = nil
		}
		fmt.Println(cmp.Or(err, errors.New("done")))
	}
}
