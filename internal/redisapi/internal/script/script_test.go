package script

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func evaluate(ctx context.Context, r *Runner, source string, command func([]string) (Reply, error), arguments ...string) (Reply, error) {
	s, err := new(Cache).Load(source)
	if err != nil {
		return nil, err
	}
	return r.Run(ctx, &Call{Usage: new(Usage), Script: s, Keys: []string{"k"}, Args: arguments, Command: command})
}

func ignore([]string) (Reply, error) { return nil, nil }

const (
	steps, memory = "500000 steps", "16 MiB"
	long          = "local s, u = ('1'):rep(1e6), ('1'):rep(1e6) "
	many          = "local t = {} for i = 1, 7000 do t[i] = -i end "
)

// excessive has scripts that exceed a limit, and a part of their errors.
var excessive = map[string]string{
	"while true do end": steps,
	"local x = 1 repeat x = x * 1.1 % 7 + 1 until false":                                                    steps,
	"local function f() return f() end f()":                                                                 steps,
	"while true do pcall(function() while true do end end) end":                                             steps,
	"local function f(n) if n == 0 then error() end f(n - 1) end while true do pcall(f, 190) end":           steps,
	"while true do pcall(next) end":                                                                         steps,
	"return ('a'):rep(40):find(('a-'):rep(20) .. 'b')":                                                      steps,
	"local s = (('b'):rep(31) .. 'a'):rep(2^16) return s:find(s:sub(32, 2^20) .. 'c', 1, true)":             steps,
	"return ('('):rep(1e5):find('%b()')":                                                                    steps,
	"while true do redis.call('PING') end":                                                                  steps,
	"local t = {} while true do table.insert(t, 1, 1) end":                                                  steps,
	"table.insert({}, -2^31, 1)":                                                                            steps,
	"local t = {} for i = 1, 50 do t = {t, t} end return t":                                                 steps,
	"local t = {} for i = 1, 50 do t = {t, t} end return cjson.encode(t)":                                   steps,
	"local t = {} for i = 1, 1e6 do t[i * 2^20 * 8191 + 2^52] = 1 end":                                      steps,
	"local t = {} for i = 1, 4096 do t[-i] = 1 end for i = 1, 1e6 do t[-i] = nil t[-i - 4096] = 1 end":      steps,
	"while true do local _ = '2.4703282292062327e-324' + 0 end":                                             steps,
	"while true do tostring(1.1e-300) end":                                                                  steps,
	"while true do local _ = ('%.99f'):format(1e308) end":                                                   steps,
	"while true do local _ = ('%.30e'):format(1e-300) end":                                                  steps,
	"while true do local _ = ('%#g%5d'):format(1.5, 1) end":                                                 steps,
	"while true do math.fmod(1e308, 3e-300) end":                                                            steps,
	"local x = 1.1 while true do local _ = x ^ 700.5 end":                                                   steps,
	"while true do math.log10(1e200) end":                                                                   steps,
	"local t = {} for i = 1, 99 do t = setmetatable({}, {__index = t}) end while true do local _ = t.x end": steps,
	many + "while true do table.sort(t) end":                                                                steps,
	many + "while true do unpack(t) end":                                                                    steps,
	many + "while true do table.maxn(t) end":                                                                steps,
	many + "while true do table.concat(t) end":                                                              steps,
	many + "while true do table.insert(t, table.remove(t, 1)) end":                                          steps,
	many + "for i = 1, 6999 do t[i] = nil end while true do next(t) end":                                    steps,
	many + "local function f(...) while true do math.max(...) end end f(unpack(t))":                         steps,
	many + "local function f(...) while true do select('#', ...) end end f(unpack(t))":                      steps,
	long + "local t = {} for i = 1, 2000 do t[i] = i % 2 == 0 and s or u end table.sort(t)":                 steps,
	long + "while s == u do end":                                                                            steps,
	long + "while s <= u do end":                                                                            steps,
	long + "local t = {x = 1} while true do local _ = t[s] end":                                             steps,
	long + "while true do local _ = s + 0 end":                                                              steps,
	long + "while true do tonumber(s, 2) end":                                                               steps,
	long + "while true do s:byte(1, 7000) end":                                                              steps,
	long + "while true do s:find(u:sub(1, 40) .. '2', 1, true) end":                                         steps,
	long + "while true do s:find(u, 1, true) end":                                                           steps,
	long + "while true do local _ = ('2'):match('[' .. u .. ']') end":                                       steps,
	long + "while true do s:gsub('.', '') end":                                                              steps,
	long + "while true do s = s:upper() end":                                                                steps,
	long + "while true do s:reverse() end":                                                                  "at most",
	long + "while true do redis.sha1hex(s) end":                                                             steps,
	long + "while true do cjson.encode(s) end":                                                              steps,
	long + "s = '\"' .. s .. '\"' while true do cjson.decode(s) end":                                        "at most",
	long + "while true do string.format('%q', s) end":                                                       steps,
	long + "while true do string.format('%.1s', s, s:rep(1)) end":                                           memory,
	long + "while true do string.format('%s%s', s, s) end":                                                  "at most",
	long + "while true do pcall(error, s) end":                                                              "at most",
	long + "return (s:sub(1, 100):gsub('.', s))":                                                            "at most",
	long + "return table.concat({1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17}, s)":            "at most",
	"return string.rep('x', 2^30)":                                                                          memory,
	"local s = 'x' while true do s = s .. s end":                                                            "at most",
	"local all while true do all = {all} end":                                                               "at most",
	"local all while true do all = {all, [1e5] = 1} end":                                                    "at most",
	"local f while true do local g = f f = function() return g end end":                                     "at most",
	"return cjson.decode('[' .. ('[],'):rep(1e5) .. '1]')":                                                  "at most",
	"local t = {} t[1] = t return t":                                                                        "100 deep",
	"local function f() return 1 + f() end return pcall(f)":                                                 "stack overflow",
	"local function f() return xpcall(f, f) end f()":                                                        "stack overflow",
	"local function f(...) return f(1, ...) end f()":                                                        steps,
	"return unpack({}, 1, 1e9)":                                                                             "too many results",
	"return string.format('%999999999d', 1)":                                                                "invalid option",
	"return 1" + strings.Repeat("+1", 30_000):                                                               "nest at most 500",
	"return " + strings.Repeat("{", 30_000) + strings.Repeat("}", 30_000):                                   "nest at most 500",
	"local a" + strings.Repeat(", a", localsMax):                                                            "200 local variables",
}

// BenchmarkSteps shows how long a script can run before it is beyond a limit.
func BenchmarkSteps(b *testing.B) {
	for _, source := range slices.Sorted(maps.Keys(excessive)) {
		b.Run(fmt.Sprintf("%.60s", strings.TrimPrefix(strings.TrimPrefix(source, long), many)), func(b *testing.B) {
			for b.Loop() {
				_, _ = evaluate(b.Context(), NewRunner(), source, ignore)
			}
		})
	}
}

func TestLimits(t *testing.T) {
	for source, want := range excessive {
		// In virtual time, a slow machine does not reach TimeMax first.
		synctest.Test(t, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := evaluate(t.Context(), NewRunner(), source, ignore)
			runtime.ReadMemStats(&after)
			if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || !strings.Contains(err.Error(), want) || allocated > 8*BytesMax {
				t.Errorf("%.100s: allocated %d MiB, and ended with %.200v", source, allocated>>20, err)
			}
		})
	}
}

func TestSlowStepsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := evaluate(t.Context(), NewRunner(), "while true do redis.call('PING') end", func([]string) (Reply, error) {
			time.Sleep(time.Millisecond)
			return nil, nil
		})
		if err != LimitError("a script may run for at most 1s") {
			t.Error(err)
		}
	})
}

func TestOnlyHeavyRunsWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRunner()
		for range cap(r.heavy) {
			r.heavy <- struct{}{}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := evaluate(ctx, r, "for i = 1, 1000 do end", ignore); err != nil {
			t.Errorf("a light run: %v", err)
		}
		if _, err := evaluate(ctx, r, "for i = 1, 1e5 do end", ignore); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a heavy run: %v", err)
		}
	})
}

func TestNothingOutlastsARun(t *testing.T) {
	r := NewRunner()
	for _, attempt := range []string{
		"x = 1", "function x() end", "_G.x = 1", "rawset(_G, 'x', 1)", "string.x = 1", "function string:x() end", "math = nil",
		"local a a, redis.x = 1, 2", "getmetatable('').__index.x = 1", "getmetatable('').x = 1", "getmetatable(_G).__index = nil",
		"setmetatable(string, {})", "setmetatable('', {})", "setmetatable(cjson.null, {})", "table.insert(math, 1)",
		"setmetatable({}, {__newindex = string}).x = 1", "ARGV = nil", "rawset(_G, 'KEYS', 1)",
		"return io", "return require", "return dofile", "return debug", "return print", "return getfenv", "return setfenv", "return package",
	} {
		if reply, err := evaluate(t.Context(), r, "return (pcall(function() "+attempt+" end))", ignore); reply != nil || err != nil {
			t.Errorf("%s: %v, %v", attempt, reply, err)
		}
	}
	for range 2 {
		if reply, err := evaluate(t.Context(), r, "local n = #KEYS + #ARGV KEYS[2] = 1 ARGV[1] = 1 return n", ignore); reply != int64(1) {
			t.Errorf("%v keys and arguments, %v", reply, err)
		}
	}
}

// Lua that is easily run wrongly. This test needs no Redis.
func TestResults(t *testing.T) {
	for source, want := range map[string]string{
		"local a, b = 1, 2 a, b = b, a return {a, b}":                                               "[2 1]",
		"local last, tokens, now = 10, 1, 15 last, tokens = now, tokens + now - last return tokens": "6",
		"local banned, allowed, n = true, true, 1 allowed = not banned and n < 5 return allowed":    "<nil>",
		"local n = 0 local function add() n = n + 1 end pcall(error, 'x') add() return n":           "1",
		"return ARGV[1] + 0": "10",
		"local n = 0 for i = 1, ARGV[1] do n = n + 1 end return n":                            "10",
		"local s = ('a'):rep(50) .. 'b' return {s:find(s:sub(10), 2, true)}":                  "[10 51]",
		"local f = 1 local f = function() return f end return f()":                            "1",
		"return {#{1, nil, 3}, #{1, nil, 3, nil}, select('#', unpack({nil, 2}))}":             "[3 1 2]",
		"return {math.log10(1000), 8 ^ (1 / 3), 1.1 ^ 100 == 13780.61233982238}":              "[3 2 1]",
		"local function f(n) if n == 0 then return 0 end return f(n - 1) end return f(10000)": "0",
	} {
		synctest.Test(t, func(t *testing.T) {
			if reply, err := evaluate(t.Context(), NewRunner(), source, ignore, "010"); err != nil || describe(reply) != want {
				t.Errorf("%s: got %v, %v, want %s", source, reply, err, want)
			}
		})
	}
}

// If pcall could catch these, a script would go on with another result than in Redis.
func TestRefusalsCannotBeCaught(t *testing.T) {
	for _, attempt := range append([]string{
		"string.dump(type)", "table.foreach({}, type)", "bit.tohex(1)", "cjson.new()", "redis.setresp(3)", "redis.acl_check_cmd('GET')",
		"cjson.encode({[2^31] = 1})", "0, -0", "{set = {}}", "{big_number = '1'}",
		"(function() local t = {" + strings.Repeat("x = 1, ", 64) + "} for i = 0, 31 do t[2^i] = 1 end return #t end)()",
	}, missingGlobals...) {
		reply, err := evaluate(t.Context(), NewRunner(), "return select(2, pcall(function() return "+attempt+" end))", ignore)
		if err == nil || !strings.Contains(err.Error(), "is not supported") {
			t.Errorf("%s: %v, %v", attempt, reply, err)
		}
	}
}

func TestUrgentRunsGiveUp(t *testing.T) {
	s, _ := new(Cache).Load("for i = 1, 4000 do end")
	call, runner := &Call{Script: s, Usage: new(Usage), Urgent: true}, NewRunner()
	for i, want := range []error{nil, nil, context.DeadlineExceeded} {
		if _, err := runner.Run(t.Context(), call); !errors.Is(err, want) {
			t.Errorf("run %d of a transaction: %v", i, err)
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	var c Cache
	for i := range 100 {
		s, err := c.Load(fmt.Sprint("--", strings.Repeat("x", 60_000), i))
		if err != nil || c.Find(strings.ToUpper(s.SHA)) != s {
			t.Fatalf("script %d is missing: %v", i, err)
		}
	}
	if count := len(c.bySHA); count == 100 || c.bytes > CacheBytesMax || c.bytes < CacheBytesMax*9/10 || len(c.bySource) != count {
		t.Errorf("the cache has %d and %d scripts, and %d bytes", count, len(c.bySource), c.bytes)
	}
}

func TestCacheCountsWhatItKeeps(t *testing.T) {
	live := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for _, part := range []string{
		"", "a={function()end}", "a=function()return function()return a,b end end", "a={a,a,a,a,a}", "a={x=a,x=a}", "a=-#-#a", "a=a+a+a+a", "a=x.x.x.x",
		"a()()()", "a:x''", "a.x,a.x=a", "x=x", "do end", "do local a,b end", "if a then end", "while a do end", "for a=a,a do end", "for a in a do end", "a=1",
	} {
		var c Cache
		before := live()
		for i := range 20 {
			if _, err := c.Load(fmt.Sprint("local a,b=", i, strings.Repeat(" "+part, 100))); err != nil {
				t.Fatal(err)
			}
		}
		if kept := live() - before; kept > c.bytes+8<<10 {
			t.Errorf("%q: the cache counts %d bytes, and keeps %d", part, c.bytes, kept)
		}
		runtime.KeepAlive(&c)
	}
}

// FuzzRun checks that the interpreter never fails, and that no script changes it for the next.
func FuzzRun(f *testing.F) {
	f.Add("#!lua flags=no-writes\nlocal t = {[1] = 'a' .. 1} t.x = ('a(b)'):gsub('(%a)%b()', '%1') return cjson.decode(cjson.encode(t))")
	f.Add("for k in ('a b'):gmatch('%f[%w][^ ]-') do redis.call(('%5s%d'):format(k, 1)) end")
	f.Add(`return cjson.decode('{"a": [1e3, "\\ud83d\\ude00", null]}'), pcall(rawset, _G, 'x', 1)`)
	for seed := range uint64(5) {
		f.Add(generate(seed))
	}
	// The probe lists everything that a script can reach.
	const probe = `local all, seen = {}, {} local function walk(v) all[#all + 1] = tostring(v) if type(v) == 'table' and not seen[v] then
		seen[v] = true walk(getmetatable(v)) for key, field in pairs(v) do walk(key) walk(field) end end end
		walk(_G) walk(getmetatable('')) return table.concat(all, ' ')`
	want, err := evaluate(f.Context(), NewRunner(), probe, ignore)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, source string) {
		synctest.Test(t, func(t *testing.T) {
			r := NewRunner()
			_, err := evaluate(t.Context(), r, source, ignore)
			if _, raised := errors.AsType[Failure](err); err != nil && !raised &&
				(strings.Contains(err.Error(), "interpreter has failed") || strings.Contains(err.Error(), "function): runtime error")) {
				t.Error(err)
			}
			if got, err := evaluate(t.Context(), r, probe, ignore); got != want {
				t.Errorf("the next script sees %v, %v", got, err)
			}
		})
	})
}
