// During a rotation, a node accepts the tokens of both secrets, and no others.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server"
	"tally/server/servertest"
)

func main() {
	dir := must(os.MkdirTemp("", "tally-rotation"))
	defer os.RemoveAll(dir)
	secret := func(name string) string {
		file := filepath.Join(dir, name)
		must(0, os.WriteFile(file, []byte(strings.Repeat(name, 16)), 0o600))
		return file
	}
	first, second, other := secret("first"), secret("second"), secret("other")
	node := must(servertest.Open(func(config *server.Config) {
		config.Identity = server.IdentityJWT
		config.JWTSecretFile, config.JWTSecondSecretFile = first, second
	}))
	defer node.Close()

	must(increase(node.URL(), first))
	must(increase(node.URL(), second))
	_, err := increase(node.URL(), other)
	if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.Code != counter.Unauthenticated {
		log.Fatalf("a token of another secret got %v", err)
	}
}

func increase(url, secretFile string) (int64, error) {
	token := must(exec.Command("tally", "token", "--secret-file", secretFile, "--user", "shop", "--role", "service").Output())
	calls := must(client.New([]string{url}, client.WithToken(strings.TrimSpace(string(token))), client.WithTimeout(time.Minute)))
	defer calls.Close()
	return calls.Counter("room", "likes").Add(context.Background(), 1)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
