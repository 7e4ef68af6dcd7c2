package script

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

var (
	programs  = flag.Int("programs", 1000, "how many generated programs must agree with Redis")
	firstSeed = flag.Uint64("seed", 0, "the seed of the first program")
)

// TestProgramsAgreeWithRedis runs generated programs here and in Redis. Those that Tally refuses do
// not count, and must be rare.
func TestProgramsAgreeWithRedis(t *testing.T) {
	redis, runner := startRedis(t), NewRunner()
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	synctest.Test(t, func(t *testing.T) { // so TimeMax does not depend on the machine's load
		agreed, refused, failed := 0, map[string]int{}, 0
		for seed := *firstSeed; agreed < *programs; {
			// In batches, because waiting for the other process takes longer than a program.
			var seeds []uint64
			var sources, results []string
			for ; len(sources) < min(50, *programs-agreed); seed++ {
				source := generate(seed)
				reply, err := evaluate(t.Context(), runner, source, echo, "2", "010")
				if _, ok := errors.AsType[Failure](err); err != nil && !ok {
					if reason := err.Error(); !isExpectedRefusal(reason) || int(seed-*firstSeed)-agreed-len(sources) > 10+agreed/20 {
						t.Fatalf("seed %d: %s, after %v\n%s", seed, reason, refused, source)
					}
					refused[err.Error()[strings.LastIndex(err.Error(), ":")+1:]]++
					continue
				} else if ok {
					reply = Failure("")
					failed++
				}
				seeds, sources, results = append(seeds, seed), append(sources, source), append(results, describe(reply))
			}
			for i, want := range redis.evaluate(t, sources) {
				if got := results[i]; got != want && (got != "-" || want[0] != '-') {
					same := 0
					for same < min(len(got), len(want)) && got[same] == want[same] {
						same++
					}
					same = max(0, same-100)
					t.Fatalf("seed %d:\n%s\nTally %.300s\nRedis %.300s", seeds[i], sources[i][len(prelude):], got[same:], want[same:])
				}
				agreed++
			}
		}
		t.Logf("%d programs agree, of which %d end with an error; refused: %v", agreed, failed, refused)
	})
}

func isExpectedRefusal(reason string) bool {
	return strings.Contains(reason, "a script may ") || strings.Contains(reason, "is not supported")
}

// echo has the commands that programs use. Package redisapi compares the real ones.
func echo(words []string) (Reply, error) {
	switch words[0] {
	case "ECHO":
		return words[1], nil
	case "PING":
		return Status("PONG"), nil
	}
	return Failure("ERR unknown command"), nil
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// describe returns a reply as version 2 of the protocol shows it.
func describe(reply Reply) string {
	switch r := reply.(type) {
	case string:
		return strconv.Quote(r)
	case Double:
		return describe(string(r))
	case Status:
		return "+" + strings.TrimSpace(oneLine.Replace(string(r)))
	case Failure:
		return "-" + strings.TrimSpace(oneLine.Replace(string(r)))
	case Map:
		return describe([]Reply(r))
	case []Reply:
		elements := make([]string, len(r))
		for i, element := range r {
			elements[i] = describe(element)
		}
		return "[" + strings.Join(elements, " ") + "]"
	}
	return fmt.Sprint(reply)
}

// oracle is a connection to a real Redis.
type oracle struct{ *bufio.ReadWriter }

func startRedis(t *testing.T) oracle {
	need.Slow(t)
	version, _ := exec.Command("redis-server", "--version").Output()
	if !strings.Contains(string(version), " v=8.8.") {
		need.Missing(t, "redis-server 8.8 is missing")
	}
	dir := t.TempDir()
	process := exec.CommandContext(t.Context(), "redis-server", "--port", "0", "--unixsocket", "s", "--save", "", "--locale-collate", "C", "--dir", dir)
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Wait() })
	var conn net.Conn
	await.True(t, "Redis", func() bool {
		conn, _ = net.Dial("unix", filepath.Join(dir, "s"))
		return conn != nil
	})
	t.Cleanup(func() { _ = conn.Close() })
	return oracle{bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriterSize(conn, 1<<20))}
}

// evaluate runs scripts. A collection of garbage could change the order of pairs, so it runs only
// before them.
func (o oracle) evaluate(t *testing.T, sources []string) (replies []string) {
	for _, source := range append([]string{"collectgarbage()"}, sources...) {
		fmt.Fprint(o, "*6\r\n")
		for _, word := range []string{"EVAL", "collectgarbage('stop') " + source, "1", "k", "2", "010"} {
			fmt.Fprintf(o, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	if err := o.Flush(); err != nil {
		t.Fatal(err)
	}
	for range 1 + len(sources) {
		replies = append(replies, describe(o.read(t)))
	}
	return replies[1:]
}

func (o oracle) read(t *testing.T) Reply {
	line, err := o.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	text := line[1 : len(line)-2]
	n, _ := strconv.ParseInt(text, 10, 64)
	switch {
	case line[0] == '+':
		return Status(text)
	case line[0] == '-':
		return Failure(text)
	case line[0] == ':':
		return n
	case n < 0:
		return nil
	case line[0] == '$':
		data := make([]byte, n+2)
		if _, err := io.ReadFull(o, data); err != nil {
			t.Fatal(err)
		}
		return string(data[:n])
	}
	list := make([]Reply, n)
	for i := range list {
		list[i] = o.read(t)
	}
	return list
}
