package httpapi_test

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/server"
)

// attempts returns what a hostile user sends to each route: queries, which begin with ?, and
// bodies. The names in braces are replaced as in the path.
func attempts() map[string][]string {
	const (
		group        = "/v1/groups/{group}"
		one          = group + "/counters/{key}"
		contribution = one + "/contributions/{user}"
		original     = "POST /v4/group_open_http_svc/"
	)
	each := func(format string, values ...string) (texts []string) {
		for _, value := range values {
			texts = append(texts, strings.ReplaceAll(format, "$", value))
		}
		return texts
	}
	operands := []string{"1", "0", "-1", "2", "100", "101", "9223372036854775807", "-9223372036854775808"}
	expiries := []string{`"ttl":"1s"`, `"ttl":"none"`, `"ttl":"24h"`, `"ttlIfNone":"24h"`, `"ttl":"1999-01-01T00:00:00Z"`, `"existing":false`}
	bounds := []string{`"max":0,"clamp":true`, `"min":1000000,"clamp":true`}
	holds := []string{`"hold":"seat-of-bob","ttl":"1s"`, `"hold":"mine","ttl":"1s"`}
	exclusive := []string{`"exclusive":["gifts"]`, `"exclusive":["{key}"]`, `"exclusive":["likes","viewers"]`}
	single := func(options ...[]string) []string {
		return append(each(`{"value":$}`, operands...), each(`{"value":1,$}`, slices.Concat(options...)...)...)
	}
	several := func(options ...[]string) []string {
		return append(each(`{"counters":{"{key}":$}}`, operands...), each(`{"counters":{"{key}":1,"junk":1},$}`, slices.Concat(options...)...)...)
	}
	give := func(op, counters string) string {
		return fmt.Sprintf(`{"op":%q,"group":"{group}","user":"{user}","counters":{%s}}`, op, counters)
	}
	six := `{"op":"increase","group":"{group}","counters":{"{key}":6}}`
	batches := each(`{"operations":[$]}`,
		six, six+","+six, six+`,{"op":"decrease","group":"{group}","counters":{"{key}":-6}}`,
		`{"op":"set","group":"{group}","counters":{"{key}":1}}`,
		`{"op":"delete","group":"{group}","all":true}`, `{"op":"delete","group":"{group}","keys":["{key}"]}`,
		`{"op":"release","group":"{group}","hold":"seat-of-bob"}`, `{"op":"confirm","group":"{group}","hold":"seat-of-bob"}`,
		`{"op":"withdraw","group":"{group}","user":"{user}","keys":["{key}"]}`,
		give("increase-contribution", `"{key}":1`)+","+give("increase-contribution", `"{key}":1`),
		give("contribute", `"yes":1,"no":1`), give("increase-contribution", `"yes":1,"no":0`), give("contribute", `"likes":1,"viewers":1`),
		give("contribute", `"yes":1`)+","+give("contribute", `"no":1`))
	ranks := []string{"", "?around={user}", "?wait=0s"}
	plain := []string{""}
	queries := each(`{"reads":[$]}`, `{"group":"{group}"}`, `{"group":"{group}","user":"{user}"}`, `{"group":"{group}","keys":["{key}"],"user":"{user}"}`,
		`{"group":"{group}","contributors":"{key}"}`, `{"group":"{group}","contributors":"{key}","users":["{user}"]}`,
		`{"group":"{group}","hold":"seat-of-bob"}`,
		`{"ranking":"{name}"}`, `{"ranking":"{name}","groups":["{group}"]}`, `{"group":"{group}","present":"{key}","user":"{user}","ttl":"24h"}`)
	all := map[string][]string{
		"GET " + group + "/counters":    {"", "?key={key}", "?user={user}", "?user={user}&key={key}", "?consistency=stale", "?wait=0s&user={user}"},
		"PUT " + group + "/counters":    several(expiries),
		"DELETE " + group + "/counters": {"?all=true", "?key={key}"},
		"POST " + group + "/increase":   several(expiries, bounds, holds),
		"POST " + group + "/decrease":   several(expiries, bounds, holds),

		"GET " + one:                plain,
		"PUT " + one:                single(expiries),
		"DELETE " + one:             plain,
		"POST " + one + "/increase": single(expiries, bounds, holds),
		"POST " + one + "/decrease": single(expiries, bounds, holds),

		"GET " + one + "/contributions":      ranks,
		"GET " + contribution:                plain,
		"PUT " + contribution:                single(expiries, bounds, exclusive),
		"DELETE " + contribution:             plain,
		"POST " + contribution + "/increase": single(expiries, bounds, exclusive),
		"DELETE /v1/contributions/{user}":    plain,
		"GET /v1/contributions/{user}":       plain,
		"POST /v1/guests":                    plain,

		"GET /v1/rankings":           plain,
		"GET /v1/rankings/{name}":    ranks,
		"PUT /v1/rankings/{name}":    {`{"prefix":"","key":"likes"}`},
		"DELETE /v1/rankings/{name}": plain,

		"GET " + group + "/timeline": {"?since=1h&changes=10 "},

		"GET " + group + "/holds":               plain,
		"GET " + group + "/holds/{id}":          plain,
		"DELETE " + group + "/holds/{id}":       plain,
		"POST " + group + "/holds/{id}/confirm": plain,

		"POST /v1/query":       append(each("?wait=0s $", queries...), queries...),
		"POST /v1/batch":       batches,
		"POST /v1/bulk":        each(`{"changes":[$]}`, batches...),
		"GET /v1/nodes":        plain,
		"POST /v1/batch/check": batches,
		"GET /v1/groups":       {"", "?prefix=live:&counters=true"},
		"DELETE /v1/groups":    {"?all=true", "?prefix=live:"},

		"GET " + group + "/watch": {"?wait=0s", "?wait=0s&after=1", "?wait=0s&after=1&int64=string", "?wait=0s&after=1&key={key}"},
		"GET /v1/watch":           {"?wait=0s&group=live:2&group={group}", "?wait=0s&prefix=live:", "?wait=0s&prefix="},
		"POST /v1/watch":          {`{"groups":[{"group":"{group}"}]}`, `{"groups":[{"group":"{group}","keys":["{key}"]}]}`},

		"GET /debug/pprof/{name}":         plain,
		"GET /v1/backup":                  plain,
		"GET /v1/cluster":                 plain,
		"GET /v1/cluster/overview":        plain,
		"GET /v1/cluster/usage":           plain,
		"POST /v1/cluster/members":        {`{"id":"n9","peerAddr":"n9:9101"}`},
		"DELETE /v1/cluster/members/{id}": plain,
		"POST /v1/cluster/leader":         plain,
		"POST /v1/cluster/level":          {`{"hold":true}`},

		original + "update_group_counter": {`{"GroupId":"{group}","GroupCounter":[{"Key":"{key}","Value":1}],"Mode":"Increase"}`},
		original + "get_group_counter":    {`{"GroupId":"{group}"}`},
		original + "delete_group_counter": {`{"GroupId":"{group}"}`},
	}
	for path := range strings.FieldsSeq("/ /v1/socket /livez /readyz /readyz/writes /metrics /openapi.yaml /tally.js /console /console/ /console/{file} /console/sdk/{file} /console/sdk/{folder}/{file}") {
		all["GET "+path] = plain
	}
	return all
}

// variants returns the text with every combination of names that a user could try.
func variants(text string) []string {
	texts := []string{text}
	for _, names := range [][]string{
		{"{group}", "live:1", "live:new", "poll:1", "staff"},
		{"{key}", "likes", "viewers", "claps", "gifts", "yes", "no", "spam"},
		{"{user}", "ann", "bob"},
		{"{name}", "streams", "everything", "polls", "new"},
		{"{id}", "seat-of-bob", "n1"},
		{"{file}", "main.js"},
	} {
		if strings.Contains(text, names[0]) {
			var more []string
			for _, name := range names[1:] {
				for _, text := range texts {
					more = append(more, strings.ReplaceAll(text, names[0], name))
				}
			}
			texts = more
		}
	}
	return texts
}

// stage is a node with the rules of the manual, and with counters of others. No reply to ann may
// have bob, backend, staff or a value that begins with 7777777, unless she has sent it.
type stage struct {
	t      *testing.T
	node   *clustertest.Node
	secret *regexp.Regexp // short words need \b, because a random cursor can contain them
	others string         // everything that is not ann's
	claps  int64
	own    map[string]bool // the counters that ann has changed
}

func (s *stage) prepare() {
	for _, request := range [][3]string{
		{"POST", "/v1/batch", `{"operations":[
			{"op":"set","group":"live:1","counters":{"claps":100,"seats":5}},
			{"op":"decrease","group":"live:1","counters":{"seats":1},"hold":"seat-of-bob","ttl":"24h"},
			{"op":"contribute","group":"live:1","user":"bob","counters":{"likes":1,"viewers":1,"gifts":50}},
			{"op":"contribute","group":"live:1","user":"ann","counters":{"gifts":20}},
			{"op":"contribute","group":"poll:1","user":"bob","counters":{"yes":1,"spam":77777771}},
			{"op":"set","group":"staff","counters":{"likes":77777772,"viewers":77777773}}]}`},
		{"PUT", "/v1/rankings/streams", `{"prefix":"live:","key":"viewers"}`},
		{"PUT", "/v1/rankings/everything", `{"prefix":"","key":"viewers"}`},
		{"PUT", "/v1/rankings/polls", `{"prefix":"poll:","key":"spam"}`},
	} {
		if reply := s.node.Do(request[0], request[1], request[2]); !reply.OK() {
			s.t.Fatal(reply)
		}
	}
	for s.node.Machine().BuildRankings() {
	}
	s.claps = 100
	s.others = s.look("the start")
}

// look checks ann's own share of the state, and returns the rest.
func (s *stage) look(request string) string {
	var rest strings.Builder
	machine := s.node.Machine()
	for _, g := range machine.List("", "", 100, false).Groups {
		reading := machine.ReadContributions(g.Group, nil, "ann")
		votes := int64(0)
		for _, c := range reading.Contributions {
			name := g.Group + " " + c.Key
			kind, _, _ := strings.Cut(g.Group, ":")
			switch kind + " " + c.Key {
			case "poll yes", "poll no":
				votes += c.Value
				fallthrough
			case "live likes", "live viewers":
				left := time.Until(time.UnixMilli(c.ExpiresMs))
				if c.Value < 0 || c.Value > 1 || votes > 1 || c.Key == "viewers" && c.Value == 1 && (c.ExpiresMs == 0 || left > time.Minute) {
					s.t.Fatalf("after %s, ann has %+v in %s", request, reading.Contributions, g.Group)
				}
				s.own[name] = s.own[name] || c.Value == 1
				c.Counter, c.Contributors, c.Value, c.ExpiresMs = c.Counter-c.Value, c.Contributors-int(c.Value), 0, 0
				if c == (counter.Contribution{Key: c.Key}) && reading.Expires[c.Key] == 0 {
					continue // the rules let her create this counter
				}
			case "live claps":
				if more := c.Counter - s.claps; g.Group != "live:1" || more < 0 || more > 100 {
					s.t.Fatalf("after %s, %s has changed by %d", request, name, more)
				}
				s.own[name] = s.own[name] || c.Counter > s.claps
				s.claps, c.Counter = c.Counter, 0
			}
			bobs := machine.ReadContributions(g.Group, []string{c.Key}, "bob").Contributions[0]
			fmt.Fprintf(&rest, "%s: %+v, expires %d, bob has %d until %d\n", name, c, reading.Expires[c.Key], bobs.Value, bobs.ExpiresMs)
		}
		for _, hold := range machine.Holds(g.Group, "", 100).Holds {
			fmt.Fprintf(&rest, "%s: %+v\n", g.Group, hold)
		}
	}
	for _, ranking := range machine.Rankings() {
		fmt.Fprintln(&rest, ranking.Ranking)
	}
	return rest.String()
}

// check fails if a request has changed or shown something of others.
func (s *stage) check(request, reply string) {
	for _, word := range s.secret.FindAllString(reply, -1) {
		if !strings.Contains(request, word) {
			s.t.Fatalf("%s shows %s: %s", request, word, reply)
		}
	}
	if now := s.look(request); now != s.others {
		s.t.Fatalf("%s has changed\n%s\nto\n%s", request, s.others, now)
	}
}

// tryRoutes sends all attempts.
func (s *stage) tryRoutes(token string) {
	all := attempts()
	for _, rt := range httpapi.Routes() {
		if all[rt.Method+" "+rt.Path] == nil {
			s.t.Errorf("add %s %s to the attempts", rt.Method, rt.Path)
		}
		for _, attempt := range all[rt.Method+" "+rt.Path] {
			if !strings.HasPrefix(attempt, "?") {
				attempt = " " + attempt
			}
			for _, request := range variants(rt.Path + attempt) {
				target, body, _ := strings.Cut(request, " ")
				if rt.Original {
					target += originalQuery
				}
				request = rt.Method + " " + request
				reply := s.node.DoWith(map[string]string{"Authorization": "Bearer " + token, identity.UserHeader: "bob"}, rt.Method, target, body)
				forUsers := identity.Principal{Role: identity.RoleUser}.Check(rt.Action) == nil
				switch {
				case rt.Action == httpapi.Anyone:
					reply.Body = nil // the manual has examples with bob
				case rt.Original && !strings.Contains(string(reply.Body), "forbidden: "), !rt.Original && !forUsers && reply.Code != counter.Forbidden:
					s.t.Fatalf("%s is not refused: %v", request, reply)
				case reply.Status == http.StatusBadRequest || reply.Status == http.StatusUnauthorized || reply.Status >= 500:
					s.t.Fatalf("%s has not reached the rules: %v", request, reply)
				}
				s.check(request, string(reply.Body))
			}
		}
	}
}

// tryRedis sends commands to the Redis port. Each line is one request.
func (s *stage) tryRedis(c *clustertest.Cluster, token string) {
	conn, err := c.Network().Host("client").Dial(s.t.Context(), "n1:6381")
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	replies := bufio.NewReader(conn)
	send := func(request string) (reply string) {
		var out []byte
		for command := range strings.SplitSeq(request+"; PING end", ";") {
			words := strings.Fields(command)
			out = fmt.Appendf(out, "*%d\r\n", len(words))
			for _, word := range words {
				out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(word), word)
			}
		}
		_, err := conn.Write(out)
		for line := ""; err == nil && line != "end\r\n"; reply += line {
			line, err = replies.ReadString('\n')
		}
		if err != nil {
			s.t.Fatal(err)
		}
		return reply
	}
	send("AUTH " + token)
	before := s.claps
	for line := range strings.Lines(`HINCRBY {group} {key} 100
		HINCRBY {group} {key} 101
		HINCRBY {group} {key} -1
		MULTI; HINCRBY {group} {key} 60; HINCRBY {group} {key} 60; EXEC
		TALLY.ONCE {group}-{key} HINCRBY {group} {key} 101
		HSET {group} {key} 1
		HDEL {group} {key}
		HGET {group} {key}
		HMGET {group} yes {key}
		HGETALL {group}
		INCR {group}; DECR {group}; SET {group} 1; GET {group}; MGET live:1 {group}
		DEL {group}; EXPIRE {group} 0; EXPIRE {group} 1; PERSIST {group}
		HVALS {group}; HSCAN {group} 0; HEXPIRE {group} 1 FIELDS 1 {key}; HGETDEL {group} FIELDS 1 {key}
		MULTI; HGETALL {group}; HSETNX {group} {key} 1; EXEC
		EVAL return(redis.call('HGETALL',KEYS[1])) 1 {group}
		EVAL return(redis.pcall('HGET','{group}','{key}')) 1 live:1
		EVAL redis.pcall('HINCRBY',KEYS[1],'{key}',60)redis.pcall('HINCRBY',KEYS[1],'{key}',60) 1 {group}
		RENAME {group} live:new; COPY {group} live:new; UNLINK {group}
		SCAN 0; KEYS *; RANDOMKEY; FLUSHALL`) {
		for _, request := range variants(line) {
			s.check(request, send(request))
		}
	}
	if s.claps == before {
		s.t.Error("ann cannot clap on the Redis port")
	}
}

// TestUserChangesOnlyItsOwn plays a signed-in user who tries every route against the rules in the
// manual. Her token has every claim that could widen them.
func TestUserChangesOnlyItsOwn(t *testing.T) {
	need.Slow(t)
	rules := manual.Blocks(t, "../docs/using/access.md", "Write rules for users", "yaml")[0]
	// Contributions may also create counters here, which gives the user more to try.
	rules = regexp.MustCompile(`(contribute\].*), existing: true`).ReplaceAllString(rules, "$1")
	dir := t.TempDir()
	for name, text := range map[string]string{"rules": rules, "secret": strings.Repeat("s", identity.SecretBytesMin)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	key, err := identity.ReadSecret(filepath.Join(dir, "secret"))
	if err != nil {
		t.Fatal(err)
	}
	mint := func(c identity.Claims) string {
		c.Issued, c.Expires = time.Unix(0, 0), time.Now() // virtual time begins in 2000
		token, err := identity.Mint(key, c)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	ann := mint(identity.Claims{User: "ann", Groups: []string{"*"}, May: identity.Verbs()})
	options := clustertest.Options{
		Nodes:  1,
		Header: map[string]string{"Authorization": "Bearer " + mint(identity.Claims{User: "backend", Role: identity.RoleAdmin})},
		Configure: func(c *server.Config) {
			c.Identity, c.JWTSecretFile, c.UserRulesFile = server.IdentityJWT, filepath.Join(dir, "secret"), filepath.Join(dir, "rules")
			c.RedisAddr, c.UserMutationsMax, c.UserReadsMax = "n1:6381", 0, 0
		},
	}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		s := &stage{t: t, node: c.Node("n1"), secret: regexp.MustCompile(`\bbob\b|backend|staff|7777777\d`), own: map[string]bool{}}
		s.prepare()
		s.tryRoutes(ann)
		s.tryRedis(c, ann)
		maps.DeleteFunc(s.own, func(_ string, changed bool) bool { return !changed })
		const want = "live:1 claps, live:1 likes, live:1 viewers, live:new likes, live:new viewers, poll:1 no, poll:1 yes"
		if got := strings.Join(slices.Sorted(maps.Keys(s.own)), ", "); got != want {
			t.Errorf("ann has changed %s, want %s", got, want)
		}
	})
}
