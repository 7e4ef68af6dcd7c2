package bulk

import (
	"fmt"
	"maps"
	"net"
	"net/http/httptest"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"

	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// startRedis starts a real Redis. It returns its address, and a function that sends it a command.
func startRedis(t *testing.T, flags ...string) (string, func(string, ...any) error) {
	need.Program(t, "redis-server")
	nodes, err := launch.Nodes(t.TempDir(), 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(nodes[0].HTTPAddr)
	server := exec.CommandContext(t.Context(), "redis-server", append([]string{"--bind", host, "--port", port, "--save", "", "--dir", t.TempDir()}, flags...)...)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Wait()
		runtime.KeepAlive(nodes) // they reserve the port
	})
	var conn redis.Conn
	await.True(t, "Redis to listen", func() bool {
		conn, err = redis.Dial("tcp", nodes[0].HTTPAddr)
		return err == nil
	})
	t.Cleanup(func() { _ = conn.Close() })
	return nodes[0].HTTPAddr, func(command string, arguments ...any) error {
		_, err := conn.Do(command, arguments...)
		if err != nil && !strings.Contains(err.Error(), "unknown command") {
			t.Fatalf("%s: %v", command, err)
		}
		return err
	}
}

func readRedis(t *testing.T, address, password, match string) (_ *Table, skipped map[string]string, _ error) {
	u, err := ParseRedisURL(address)
	if err != nil {
		t.Fatal(err)
	}
	skipped = map[string]string{}
	table, err := ReadRedis(t.Context(), Redis{
		URL: u, Password: password, Match: match, Timeout: time.Minute, Progress: noProgress,
		Skipped: func(key, reason string) { skipped[key] = reason },
	})
	return table, skipped, err
}

func TestReadRedis(t *testing.T) {
	address, send := startRedis(t)
	const in2099, text2099 = 4070908800000, "2099-01-01T00:00:00.000Z"
	wide, tooLong := []any{"wide"}, strings.Repeat("x", counter.RedisKeyBytesMax+1)
	for i := range 21 {
		wide = append(wide, i, i)
	}
	var many []any
	for i := range 2500 { // several pages of SCAN
		many = append(many, fmt.Sprint("many:", i), i)
	}
	for _, command := range [][]any{
		{"MSET", "big", "-9223372036854775808", "bin\xFF", 2, "padded", "007", "text", strings.Repeat("1", 1000), "empty", "", tooLong, 1},
		{"SET", "expiring", 3, "PXAT", in2099}, {"HSET", "hash", "a", 1, "b", 2}, {"PEXPIREAT", "hash", in2099},
		{"HSET", "mixed", "a", 1, "name", "ann"}, {"HSET", "odd", "a\n", 1}, append([]any{"HSET"}, wide...), {"RPUSH", "list", 1},
		{"SELECT", 3}, append([]any{"MSET"}, many...), {"HSET", "fields", "a", 1, "b", 2},
	} {
		_ = send(command[0].(string), command[1:]...)
	}

	table, skipped, err := readRedis(t, address, "", "*")
	if err != nil {
		t.Fatal(err)
	}
	want := "big|value|-9223372036854775808|none\n" + counter.GroupOfKey(0, "bin\xFF") + "|value|2|none\n" +
		"expiring|value|3|" + text2099 + "\nhash|a|1|" + text2099 + "\nhash|b|2|" + text2099
	if got := describe(table.rows); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if !maps.EqualFunc(skipped, map[string]string{
		"padded": "not a 64-bit", "text": "not a 64-bit", "empty": "not a 64-bit", tooLong: "4097 bytes",
		"mixed": `field "name"`, "odd": "control characters", "wide": "21 fields", "list": "type is list",
	}, strings.Contains) {
		t.Errorf("skipped %.80q", skipped)
	}
	if got := fmt.Sprint(table.Notes); !strings.Contains(got, "database 3 also has keys (2501)") {
		t.Errorf("the notes are %s", got)
	}
	if table, _, err = readRedis(t, address+"/3", "", "many:*"); err != nil || len(table.rows) != 2500 {
		t.Fatalf("got %v, or not all keys", err)
	}

	if send("HPEXPIREAT", "fields", in2099, "FIELDS", 1, "b") != nil {
		t.Log("fields expire only from Redis 7.4 on")
		return
	}
	table, _, err = readRedis(t, address+"/3", "", "fields")
	if group := counter.GroupOfKey(3, "fields"); err != nil || describe(table.rows) != group+"|a|1|none\n"+group+"|b|2|"+text2099 {
		t.Errorf("got %+v, %v", table, err)
	}
}

func TestReadOldRedisWithAUserThatMayOnlyRead(t *testing.T) {
	address, send := startRedis(t, "--rename-command", "PEXPIRETIME", "")
	before := time.Now().Add(time.Hour).UnixMilli()
	_ = send("SET", "a", 1, "EX", 3600)
	_ = send("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@read")
	if _, _, err := readRedis(t, "redis://ann@"+address, "wrong", "*"); !strings.Contains(fmt.Sprint(err), "WRONGPASS") {
		t.Errorf("got %v with a wrong password", err)
	}
	table, _, err := readRedis(t, "redis://ann@"+address, "secret", "*")
	if err != nil {
		t.Fatal(err)
	}
	// The time that the commands take moves the expiry.
	if ms := table.rows[0].Expiry.Ms; ms < before-time.Minute.Milliseconds() || ms > time.Now().Add(time.Hour).UnixMilli() {
		t.Errorf("the key expires at %d, want about %d", ms, before)
	}
}

func TestReadRedisCluster(t *testing.T) {
	const keys = 90
	var (
		addresses []string
		sends     []func(string, ...any) error
		conns     []redis.Conn
	)
	buses, err := launch.Nodes(t.TempDir(), 2, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.KeepAlive(buses) // they reserve the ports
	for i, bus := range buses {
		_, busPort, _ := net.SplitHostPort(bus.PeerAddr)
		address, send := startRedis(t, "--cluster-enabled", "yes", "--cluster-port", busPort)
		addresses, sends = append(addresses, address), append(sends, send)
		_ = send("CLUSTER", "ADDSLOTSRANGE", i*redisSlots/2, (i+1)*redisSlots/2-1)
		_ = send("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read")
		_ = send("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@read", "+cluster|slots", "+cluster|nodes")
		if i == 0 {
			if _, _, err := readRedis(t, address, "", "*"); !strings.Contains(fmt.Sprint(err), "only 8192 of the 16384 slots") {
				t.Errorf("with half of the slots: %v", err)
			}
			continue
		}
		host, port, _ := net.SplitHostPort(address)
		_ = sends[0]("CLUSTER", "MEET", host, port, busPort)
	}
	for _, address := range addresses {
		conn, err := redis.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		conns = append(conns, conn)
		await.True(t, "the Redis Cluster", func() bool {
			info, _ := redis.String(conn.Do("CLUSTER", "INFO"))
			return strings.Contains(info, "cluster_state:ok")
		})
		for i := range keys {
			_, _ = conn.Do("SET", fmt.Sprint("visits:", i), i) // each master refuses the keys of the other
		}
	}

	for _, url := range []string{addresses[0], "redis://mover:secret@" + addresses[1]} {
		if table, _, err := readRedis(t, url, "", "*"); err != nil || len(table.rows) != keys {
			t.Errorf("%s: got %+v, %v; want %d keys", url, table, err, keys)
		}
	}
	for _, endpoint := range []string{"unknown-endpoint", "hostname", "ip"} { // without a host name, the endpoint is "?"
		for _, send := range sends {
			_ = send("CONFIG", "SET", "cluster-preferred-endpoint-type", endpoint)
		}
		if table, _, err := readRedis(t, "redis://mover@"+addresses[0], "secret", "*"); err != nil || len(table.rows) != keys {
			t.Errorf("%s: got %+v, %v; want %d keys", endpoint, table, err, keys)
		}
	}
	if _, _, err := readRedis(t, "redis://reader:secret@"+addresses[0], "", "*"); !strings.Contains(fmt.Sprint(err), "allow the user to run CLUSTER SLOTS") {
		t.Errorf("without the permission to list the masters: %v", err)
	}
	target, err := redis.String(conns[1].Do("CLUSTER", "MYID"))
	if err != nil {
		t.Fatal(err)
	}
	_ = sends[0]("CLUSTER", "SETSLOT", 0, "MIGRATING", target)
	if _, _, err := readRedis(t, addresses[1], "", "*"); !strings.Contains(fmt.Sprint(err), "a slot is being moved") {
		t.Errorf("during a resharding: %v", err)
	}
	_ = sends[0]("CLUSTER", "SETSLOT", 0, "STABLE")
	_ = sends[1]("ACL", "DELUSER", "mover")
	if _, _, err := readRedis(t, "redis://mover:secret@"+addresses[0], "", "*"); !strings.Contains(fmt.Sprint(err), "the master "+addresses[1]) {
		t.Errorf("with a master that cannot be read: %v", err)
	}

	// Both masters now announce the address of the first, as behind a load balancer.
	host, port, _ := net.SplitHostPort(addresses[0])
	_ = sends[1]("CONFIG", "SET", "cluster-announce-ip", host, "cluster-announce-port", port)
	if _, _, err := readRedis(t, addresses[1], "", "*"); !strings.Contains(fmt.Sprint(err), "leads to another node than "+target) {
		t.Errorf("with one address for two masters: %v", err)
	}
}

func TestRedisPasswordIsInNoError(t *testing.T) {
	address, _ := startRedis(t, "--rename-command", "AUTH", "")
	for _, password := range []string{"not-for-the-log", strings.Repeat("not-for-the-log", 20)} {
		if _, _, err := readRedis(t, address, password, "*"); err == nil || strings.Contains(err.Error(), "not-for") {
			t.Errorf("got %v", err)
		}
	}
}

func TestReadRedisFromAPortForHTTP(t *testing.T) {
	server := httptest.NewServer(nil)
	defer server.Close()
	if _, _, err := readRedis(t, server.Listener.Addr().String(), "", "*"); !strings.Contains(fmt.Sprint(err), "does not answer like Redis") {
		t.Errorf("got %v", err)
	}
}

func TestWrongRedisURLs(t *testing.T) {
	for _, text := range []string{"", "http://h", "redis://h/16", "redis://h/x", "redis://h?db=1", "redis://:se%cret@h"} {
		if _, err := ParseRedisURL(text); err == nil || strings.Contains(err.Error(), "cret") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
