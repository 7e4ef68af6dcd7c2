package client_test

import (
	"context"
	"os"
	"time"

	"tally/client"
	"tally/server"
)

// startNode runs a node on free ports of the loopback interface. It returns the URL and a
// function that stops the node.
func startNode(configure ...func(*server.Config)) (url string, stop func()) {
	dir, err := os.MkdirTemp("", "tally-client")
	must(err)
	config := server.Default()
	config.DataDir = dir
	config.HTTPAddr, config.PeerAddr = "127.0.0.1:0", "127.0.0.1:0"
	config.Fatal = func(err error) { panic(err) }
	for _, change := range configure {
		change(&config)
	}
	n, err := server.Open(config)
	must(err)
	waitReady(n.HTTPURL())
	return n.HTTPURL(), func() {
		must(n.Close(context.Background()))
		must(os.RemoveAll(dir))
	}
}

// waitReady waits until the node answers linearizable reads, which needs a leader.
func waitReady(url string) {
	c, err := client.New([]string{url}, client.WithTimeout(30*time.Second))
	must(err)
	defer func() { must(c.Close()) }()
	_, err = c.Get(context.Background(), "nothing")
	must(err)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
