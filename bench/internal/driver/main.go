// Command driver is a crowd or a Go service in "scripts/bench.sh surge"; see package offer.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"runtime/debug"

	"tally/bench/internal/offer"
)

func main() {
	var callers offer.Callers
	if len(os.Args) != 2 || json.Unmarshal([]byte(os.Args[1]), &callers) != nil {
		log.Fatal("run scripts/bench.sh surge")
	}
	prepare := newService
	if callers.Viewers > 0 {
		prepare = newCrowd
		debug.SetGCPercent(400) // real viewers do not share a CPU
	}
	if callers.Action == offer.Read {
		debug.SetGCPercent(400) // on one core, collections with 30,000 waiting calls would starve the nodes
	}
	call, err := prepare(callers)
	if err == nil {
		err = offer.Serve(context.Background(), os.Stdin, os.Stdout, call)
	}
	if err != nil {
		log.Fatal(err)
	}
}
