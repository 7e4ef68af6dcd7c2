package redisapi_test

import (
	"bufio"
	"crypto/sha1"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/await"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

var seeds = flag.Int("seeds", 1, "how many sequences TestAgainstRedis sends")

// TestAgainstRedis sends the same commands to Tally and to Redis. It avoids only the differences that
// docs/using/redis.md and docs/internals/redis-port.md list.
func TestAgainstRedis(t *testing.T) {
	socket := startRedis(t)
	ahead := time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)) // of virtual time
	runCluster(t, clustertest.Options{Configure: func(c *server.Config) {
		c.RedisAllowFlushDB0 = true
		c.Clock = func() time.Time { return time.Now().Add(ahead) }
	}}, func(t *testing.T, cluster *clustertest.Cluster) {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		redis, tally := &client{t, conn, bufio.NewReader(conn)}, connect(t, cluster, cluster.WaitLeader())
		differ := func(commands ...[]string) bool {
			got, want := tally.send(commands...), redis.send(commands...)
			same := sameReplies(fmt.Sprint(commands), got, want)
			if !same {
				t.Errorf("%.1500q\nTally %.1500s\nRedis %.1500s", commands, got, want)
			}
			return !same
		}
		for source := range strings.Lines(luaSamples) {
			differ([]string{"EVAL", source, "1", "key", "12", "a b"})
		}
		for _, seed := range need.Seeds(t, *seeds) {
			g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
			for step := range 1500 {
				if differ(g.next()...) {
					t.Fatalf("at step %d of seed %d", step, seed)
				}
			}
		}
	})
}

// startRedis returns the socket of a new Redis.
func startRedis(t *testing.T) string {
	need.Slow(t)
	version, _ := exec.Command("redis-server", "--version").Output()
	if !strings.Contains(string(version), " v=8.8.") {
		need.Missing(t, "redis-server 8.8 is missing")
	}
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	process := exec.CommandContext(t.Context(), "redis-server", "--port", "0", "--unixsocket", socket, "--save", "", "--dir", dir)
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Wait() })
	await.True(t, "Redis", func() bool {
		conn, err := net.Dial("unix", socket)
		return err == nil && conn.Close() == nil
	})
	return socket
}

var (
	errorText  = regexp.MustCompile(`(-[A-Z]{3,})[^|]*`)
	replyToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[^ \[\]{}]+|[\[\]{}]`)
	unordered  = regexp.MustCompile(`HGETALL|HKEYS|HVALS|HRANDFIELD|SCAN|\[KEYS `)
	timed      = regexp.MustCompile(`TTL|TIME`)
)

// sameReplies ignores the texts of errors, the order of keys and fields, and the time that has passed.
func sameReplies(commands, got, want string) bool {
	tokens := func(replies string) []string {
		list := replyToken.FindAllString(errorText.ReplaceAllString(replies, "$1 "), -1)
		if unordered.MatchString(commands) {
			slices.Sort(list)
		}
		return list
	}
	return slices.EqualFunc(tokens(got), tokens(want), func(a, b string) bool {
		x, _ := strconv.ParseInt(a, 10, 64)
		y, _ := strconv.ParseInt(b, 10, 64)
		return a == b || timed.MatchString(commands) && min(x, y) > timeStep/2 && max(x, y)-min(x, y) < timeStep/2
	})
}

// timeStep is the distance between any two times in commands, in seconds. So the clocks do not matter.
const timeStep = 1_000_000

// soonSteps are less than 10 years. With such a time, SET and EXPIRE need no transaction.
const soonSteps = 300

type generator struct {
	*rand.Rand
	times []int // those that are not used yet
}

// templates are commands that never fail. In them, a|b is a choice, and the words in lower case stand
// for random arguments.
var templates = strings.Split(`GET k,MGET k k k,STRLEN k,INCR k,DECR k,INCRBY k n,DECRBY k n,SETNX k n,GETSET k n,GETDEL k,`+
	`SET k n NX|XX|| GET| expiry|KEEPTTL|,SETEX k s n,PSETEX k ms n,MSET k n k n,MSETNX k n k n,GETEX k expiry|PERSIST|,`+
	`INCREX k by| lower|lowest upper| SATURATE| expiry|PERSIST||,INCREX k by lower|lowest upper| SATURATE| expiry ENX,INCREX k by lower|,INCREX k upper,`+
	`HGET h f,HMGET h f f f,HEXISTS h f,HLEN h,HINCRBY h f n,HSET h f n f n,HMSET h f n,HSETNX h f n,HDEL h f f,`+
	`INCRBYFLOAT k n|float,HINCRBYFLOAT h f n|float,HSTRLEN h f,HGETDEL h FIELDS 2 f f,TOUCH k h k,HRANDFIELD h 0,`+
	`COPY k k9 REPLACE|,COPY h h9 REPLACE|,COPY k0 k1 DB 0|1 REPLACE|,GET|TTL k9,HGET h9 f,INCREX k by EXAT 1,GETEX k EXAT 1,SET k n PXAT 1 GET|,`+
	`SET k n NX|,SET k n NX| EX soon,EXPIRE k|h soon,EXPIRE h soon,`+
	`EXISTS k h k,TYPE k|h,DEL k|h k|h,UNLINK k|h,PERSIST k|h,TTL k|h,PTTL k|h,EXPIRETIME k|h,PEXPIRETIME k|h,`+
	`EXPIRE k|h s|s|s|0|-1 NX|XX|GT|LT|,PEXPIRE k|h ms XX GT|LT,EXPIREAT k|h at NX,EXPIREAT k|h at|at|1 XX|GT|LT|,PEXPIREAT k|h atms|1,PING,ECHO n`, ",")

// risky are commands that can fail.
var risky = strings.Split(`RENAME k k,RENAME h h,SET big huge,INCRBY|DECRBY big huge,HINCRBY bigh f huge,GET big,`+
	`INCREX big BYINT huge LBOUND huge SATURATE|,INCREX big BYINT huge lowest UBOUND huge SATURATE|,INCRBY k 1.5|x|01|+1|-0,`+
	`RENAMENX k k,RENAMENX h h,COPY k k DB 0|1|16|x REPLACE|,COPY h h,COPY k k NONE|DB,MOVE k|h 0|1|15|-1,INCRBYFLOAT k x|inf|nan|1p3|1e|1_0,`+
	`HGETDEL h FIELDS|NONE 0|1|2|x f,HRANDFIELD h x,HRANDFIELD h 1 NONE,FLUSHDB|FLUSHALL NONE,`+
	`SET k 1 NX XX,SET k 1 EX|PX|EXAT 0|-1|x|9223372036854775807 KEEPTTL,SETEX k 0|-1 1,EXPIRE k 9223372036854775807,EXPIRE k s NX|GT LT,`+
	`INCREX k ENX,INCREX k LBOUND 2 UBOUND 1,HSET h f 1 f,MSET k 1 k,GET|INCR|HGET|TTL,GETSET|GETDEL bigh,NONE`, ",")

// alone are commands that are not sent in scripts.
var alone = strings.Split(`HGETALL|HKEYS|HVALS h,HRANDFIELD h 4|9 WITHVALUES|,HSCAN h 0 NOVALUES|,HSCAN h 0 MATCH [ab]|?|c*,DBSIZE,KEYS *|k?|[^k]*|*\**|k[0-1],`+
	`SCAN 0 COUNT 1000 TYPE hash|string,SCAN 0 COUNT 1000 MATCH h*|*k,SELECT 0|0|1|15|16,UNWATCH,EXEC,DISCARD`, ",")

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) time(base, factor int) string {
	if len(g.times) == 0 {
		g.times = g.Perm(50_000)
	}
	step := g.times[0] + 1 + soonSteps
	g.times = g.times[1:]
	return strconv.Itoa((base + step*timeStep) * factor)
}

func (g *generator) command(template string) (words []string) {
	for choices := range strings.FieldsSeq(template) {
		switch word := g.pick(strings.Split(choices, "|")...); word {
		case "":
		case "k":
			words = append(words, g.pick("k0", "k1", "k2", "", "\xff\x00*k", strings.Repeat("k", 200)))
		case "h":
			words = append(words, g.pick("h0", "h1", "h\x1e1"))
		case "f":
			words = append(words, g.pick("a", "b", "c", "dé"))
		case "n":
			words = append(words, strconv.Itoa(g.IntN(21)-10))
		case "float":
			words = append(words, g.pick("1.0", "-2.", "+3", "1e2", "1.5E1", "50e-1", "007", "-0.0", ".0"))
		case "huge":
			words = append(words, g.pick("9223372036854775807", "-9223372036854775807", "-9223372036854775808", "4611686018427387904", "1", "-1", "0"))
		case "s":
			words = append(words, g.time(0, 1))
		case "soon":
			words = append(words, strconv.Itoa((1+g.IntN(soonSteps))*timeStep))
		case "ms":
			words = append(words, g.time(0, 1000))
		case "at":
			words = append(words, g.time(1e10, 1))
		case "atms":
			words = append(words, g.time(1e10, 1000))
		case "by":
			words = append(words, g.command("BYINT n")...)
		case "lower":
			words = append(words, "LBOUND", strconv.Itoa(g.IntN(10)-5))
		case "lowest": // Tally refuses a negative amount with UBOUND alone
			words = append(words, "LBOUND", "-9223372036854775808")
		case "upper":
			words = append(words, "UBOUND", strconv.Itoa(g.IntN(10)+4))
		case "expiry":
			words = append(words, g.command(g.pick("EX s", "PX ms", "EXAT at", "PXAT atms"))...)
		default:
			words = append(words, word)
		}
	}
	return words
}

func (g *generator) commands(from []string) (list [][]string) {
	for range 1 + g.IntN(5) {
		list = append(list, g.command(g.pick(from...)))
	}
	return list
}

// script returns an EVAL that calls commands, and returns their replies with their types in Lua.
func (g *generator) script(function string, from []string) []string {
	source, arguments := "local all = {}", []string{}
	for _, words := range g.commands(from) {
		source += fmt.Sprintf(" do local r = redis.%s(unpack(ARGV, %d, %d))", function, len(arguments)+1, len(arguments)+len(words))
		source += " if type(r) == 'table' and r.err then r = r.err:match('^%u+') end all[#all + 1] = {type(r), r} end"
		arguments = append(arguments, words...)
	}
	return append([]string{"EVAL", source + " return all", "0"}, arguments...)
}

// next returns a pipeline.
func (g *generator) next() [][]string {
	inTransaction := func(commands ...[]string) [][]string {
		return slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{g.pick("EXEC", "EXEC", "EXEC", "DISCARD")}})
	}
	switch g.IntN(13) {
	case 0:
		return g.commands(risky)
	case 1:
		return [][]string{g.command(g.pick(alone...))}
	case 2:
		return inTransaction(g.commands(templates)...)
	case 3:
		return inTransaction(g.script("call", templates), g.command(g.pick(templates...)))
	case 4:
		return [][]string{g.script("call", templates), g.script("pcall", slices.Concat(templates, risky))}
	case 5:
		source := g.pick("return redis.call('GET', KEYS[1])", "return redis.call('INCR', KEYS[1])", "return {map = {a = 1}}", "return {double = 1.5}")
		sha := fmt.Sprintf("%x", sha1.Sum([]byte(source)))
		return [][]string{g.command("SCRIPT FLUSH|FLUSH|NONE"), {"SCRIPT", g.pick("LOAD", "EXISTS"), source}, {"SCRIPT", "EXISTS", sha},
			{"EVAL_RO", g.pick(source, "return 1"), "1", "k0"}, g.command("EVALSHA|EVALSHA_RO " + sha + " 1|1|2|-1 k")}
	case 6:
		return slices.Concat([][]string{g.command("WATCH k k k h"), g.command(g.pick(templates...))}, inTransaction(g.commands(templates)[1:]...))
	case 7:
		return [][]string{g.command("HSET other f n"), g.command("EXPIRE other s|soon|0"), g.command("SET other n KEEPTTL|NX|XX|"), {"TYPE", "other"}, {"TTL", "other"}, {"DEL", "other"}}
	case 8: // with one key and one field, nothing is left to chance
		if g.IntN(8) == 0 {
			return [][]string{g.command("FLUSHDB|FLUSHDB|FLUSHALL SYNC|ASYNC|"), {"RANDOMKEY"}, g.command("HRANDFIELD h0 -2|2|"), g.command("HSET h0 f n"),
				{"RANDOMKEY"}, {"HRANDFIELD", "h0"}, g.command("HRANDFIELD h0 -3|1 WITHVALUES|")}
		}
	}
	return g.commands(templates)
}

// luaSamples has one script in each line.
const luaSamples = `return {1.9, -1.9, true, false, 'x', {ok = 'a'}, {{}}, 2^53, nil, 3}
return {KEYS[1], #KEYS, ARGV[1] + 1, #ARGV, ARGV[3] == nil, _VERSION}
return redis.error_reply('MINE no')
return redis.status_reply('FINE')
return {redis.call('ECHO', 1e15), redis.call('ECHO', 0.1), redis.call('ECHO', -3), redis.call('ECHO', 1700000000.123456), redis.call('ECHO', 1e19)}
return {tostring(1e15), 1e13 .. '', 0.1 + 0.2 .. '', 1 / 3 .. '', tostring(math.huge), -7 % 3, 2^10 .. '', tostring(nil), 'a' .. 1 .. 'b' .. 2.5}
return {tonumber('1e3'), tonumber(' 0x10 '), tonumber('010'), tonumber('z', 36), not tonumber(''), not tonumber('1_0'), not tonumber(false), tonumber('-.5') * 2}
return {string.format('%d %5.2f|%-4s|%03d %x %g %q %%%s %c %e', '12', 1 / 3, 'a', 7.9, 255, 1e20, 'a"\n', 1.5, 65, 12345.678)}
return {('x'):rep(3), ('aB\255'):upper(), ('aB'):lower(), ('abc'):reverse(), ('abc'):sub(-2), ('abc'):len(), string.char(97), ('abc'):byte(1, -1)}
return {{('a.b'):find('.', 1, true)}, {('key:12:x'):find('(%d+):()')}, {('abc'):find('', 10)}, {('abc'):find('c', -1)}, not ('abc'):find('^b')}
return {{('k=v, x=y'):match('(%w+)=(%w+)$')}, ('  a b '):match('^%s*(.-)%s*$'), ('f(a(b))c'):match('%b()'), ('THE (quick) fox'):match('%f[%a]%l+'), ('abab'):match('(ab)%1'), ('a]-'):match('[]-]+'), ('b1'):match('[^%d]a?')}
return {{('abc'):gsub('', '-')}, {('a b c'):gsub('%w', '%0%0', 2)}, {('a=1'):gsub('(%w)=(%w)', '%2%%%1')}, {('ab'):gsub('.', {a = 1})}, {('ab'):gsub('^.', string.upper)}, {('abc'):gsub('b*', 'x')}}
local all = {} for k, v in ('a=1,b=2'):gmatch('(%w)=(%d)') do all[#all + 1] = k .. v end for w in ('a,,b'):gmatch('[^,]*') do table.insert(all, w) end return all
local t = {3, 1, 2} table.sort(t) table.insert(t, 1, 9) table.insert(t, 8) return {table.remove(t, 2), table.remove(t), table.concat(t, ','), table.getn(t), unpack(t)}
local t = {1, 2} t[1], t[2] = t[2], t[1] t[29000000] = 5 local u = {[29000000] = 6, x = {}} u.x.y = 7 return {t[1], t[2], t[29000000], u[29000000], u.x.y}
local t = {n = 1} function t:add(k) self.n = self.n + k return self end function t.get() return t.n end return t:add(2):add(3).get()
local function f(n, ...) if n == 0 then return select('#', ...) end return f(n - 1, n, ...) end return f(5)
local log = {} local t = setmetatable({}, {__newindex = log, __index = function(_, k) return k end, __concat = function() return 'c' end}) t.a = 1 return {log.a, t.a, t .. 1, rawget(t, 'a') == nil}
local sum = 0 for k, v in pairs({a = 1, 2}) do sum = sum + v end for i, v in ipairs({5, 6}) do sum = sum + i * v end repeat sum = sum + 1 until sum > 25 return sum
return {math.floor(-1.5), math.ceil(1.2), math.max(1, '5'), math.min(2, 3), math.fmod(-7, 3), math.abs(-2), math.pow(2, 5), math.sqrt(16), math.random(3, 3)}
return {bit.band(12, 10), bit.bor(1, 2, 4), bit.bxor(5, 1), bit.bnot(0), bit.lshift(1, 31), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.tobit(2^32 + 1)}
local t = cjson.decode('{"a": [1, 2.5, "x", null, true], "b": {}}') return {cjson.encode(t.a), cjson.encode(t.b), t.a[4] == cjson.null, cjson.encode({k = 'q"'}), (pcall(cjson.decode, '{'))}
local ok, e = pcall(redis.call, 'INCRBY', 'k', 'x') return {ok, type(e), redis.sha1hex(''), redis.replicate_commands(), #redis.call('TIME'), redis.log(redis.LOG_DEBUG, 'x')}
return {select(2, pcall(error, 'x', 0)), select(2, xpcall(function() error({7}) end, function(e) return e[1] end))}
error({err = 'MINE no'})
x = 1
return x
string.x = 1
return redis.call('MULTI')
return redis.call('GET', {})
return 'a' .. nil
return +`
