package bulk

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gomodule/redigo/redis"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// Redis says what to copy from a Redis server.
type Redis struct {
	URL      *url.URL // from ParseRedisURL
	Password string   // used if the URL has none
	Match    string   // a pattern of SCAN
	Timeout  time.Duration
	CAs      *x509.CertPool // for rediss; nil means those of the system
	// Skipped is called for each key that cannot become a group.
	Skipped  func(key, reason string)
	Progress Progress
}

// ParseRedisURL parses redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or the same with rediss. Its
// errors do not repeat the text, which can have a password.
func ParseRedisURL(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "redis://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("want a URL such as redis://127.0.0.1:6379/0, or rediss:// for TLS")
	}
	if u.Path = strings.TrimSuffix(u.Path, "/"); u.Path == "" {
		u.Path = "/0"
	}
	if n, err := strconv.ParseUint(u.Path[1:], 10, 8); err != nil || n >= counter.RedisDatabases {
		return nil, fmt.Errorf("the path of the URL must be a database from 0 to %d", counter.RedisDatabases-1)
	}
	return u, nil
}

// redisReader reads one database. After the first error, its methods return zero values.
type redisReader struct {
	Redis
	conn     redis.Conn
	err      error
	database int
	table    *Table
	seen     map[string]bool // SCAN can return a key twice
	// Redis has PEXPIRETIME from version 7.0 on, and fields that expire from 7.4 on.
	hasExpireTime, hasFieldExpiry bool
}

// redisKey is what is known of a key.
type redisKey struct {
	name, kind string
	pairs      []string // fields and their values
	expiresMs  int64    // Unix time, 0 for never
	fieldsMs   []int64  // the same for each field, negative for never; nil if fields cannot expire
	skip       string   // the reason why it is not copied
	gone       bool     // it was deleted or replaced while it was read
}

// ReadRedis reads integer keys and hashes, from all masters if the server belongs to a Redis Cluster.
// It sends no command that changes anything.
func ReadRedis(ctx context.Context, source Redis) (*Table, error) {
	conn, err := source.dial(ctx, source.entry())
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	r := &redisReader{Redis: source, table: new(Table), seen: map[string]bool{}}
	r.database, _ = strconv.Atoi(source.URL.Path[1:])
	info, _ := redis.String(conn.Do("INFO")) // the user may lack the permission
	clustered := isClustered(conn, info)
	if err := conn.Err(); err != nil { // later commands would only say that the connection is closed
		return nil, fmt.Errorf("the server does not answer like Redis; check the port, and whether it needs rediss:// (%w)", err)
	}
	r.noteOtherDatabases(info)
	if clustered {
		err = r.scanCluster(ctx)
	} else {
		err = r.scan(ctx, conn)
	}
	if err != nil {
		return nil, err
	}
	r.table.finish(time.Now().UnixMilli())
	return r.table, r.table.problems.err()
}

// route is a way to reach a server.
type route struct {
	host, port string
	tlsName    string // for which its certificate must be valid
}

func (r route) address() string { return net.JoinHostPort(r.host, r.port) }

// entry returns the route to the server of the URL.
func (source Redis) entry() route {
	host := cmp.Or(source.URL.Hostname(), "localhost")
	return route{host, cmp.Or(source.URL.Port(), "6379"), host}
}

// credentials returns the user and the password. As in redis-cli, a single word before the @ is the
// password, unless there is another one.
func (source Redis) credentials() (user, password string) {
	user = source.URL.User.Username()
	if password, has := source.URL.User.Password(); has {
		return user, password
	}
	if source.Password == "" {
		return "", user
	}
	return user, source.Password
}

// dial connects to a server, with the scheme, the user and the database of the URL. Its errors never
// contain the password.
func (source Redis) dial(ctx context.Context, to route) (redis.Conn, error) {
	user, password := source.credentials()
	database, _ := strconv.Atoi(source.URL.Path[1:])
	conn, err := redis.DialContext(ctx, "tcp", to.address(),
		redis.DialConnectTimeout(source.Timeout), redis.DialTLSHandshakeTimeout(source.Timeout),
		redis.DialReadTimeout(source.Timeout), redis.DialWriteTimeout(source.Timeout),
		redis.DialUsername(user), redis.DialPassword(password), redis.DialDatabase(database), redis.DialUseTLS(source.URL.Scheme == "rediss"),
		redis.DialTLSConfig(&tls.Config{RootCAs: source.CAs, ServerName: to.tlsName, MinVersion: tls.VersionTLS12}))
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("%w; name the certificate of the server's CA with --redis-ca-file", err)
	}
	if reply, ok := errors.AsType[redis.Error](err); ok && password != "" {
		// A server that does not know AUTH repeats the beginning of its arguments.
		text, _, _ := strings.Cut(string(reply), ", with args beginning with")
		return nil, errors.New(strings.ReplaceAll(text, password, "***"))
	}
	return conn, err
}

// scan adds the keys of one server to the table.
func (r *redisReader) scan(ctx context.Context, conn redis.Conn) error {
	r.conn = conn
	r.hasExpireTime, r.hasFieldExpiry = r.knows("PEXPIRETIME"), r.knows("HPEXPIRETIME")
	for cursor := "0"; ; {
		var names []string
		page, err := redis.Values(conn.Do("SCAN", cursor, "MATCH", r.Match, "COUNT", 1000))
		if err == nil {
			_, err = redis.Scan(page, &cursor, &names)
		}
		var keys []*redisKey
		for _, name := range names {
			if !r.seen[name] {
				r.seen[name], keys = true, append(keys, &redisKey{name: name})
			}
		}
		r.read(keys)
		if err := errors.Join(err, r.err, ctx.Err()); err != nil {
			return err
		}
		for _, key := range keys {
			r.add(key)
		}
		r.Progress(len(r.seen), 0)
		if cursor == "0" {
			return nil
		}
	}
}

// knows reports whether the server has a command. Without arguments, the command does nothing.
func (r *redisReader) knows(command string) bool {
	_, err := r.conn.Do(command)
	return err == nil || !strings.Contains(err.Error(), "unknown command")
}

var databaseWithKeys = regexp.MustCompile(`(?m)^db(\d+):keys=(\d+)`)

// noteOtherDatabases tells the user of keys that the URL does not reach. info is the reply to INFO.
func (r *redisReader) noteOtherDatabases(info string) {
	for _, match := range databaseWithKeys.FindAllStringSubmatch(info, -1) {
		if match[1] != strconv.Itoa(r.database) {
			r.table.notef("database %s also has keys (%s); to copy them, end the URL with /%[1]s", match[1], match[2])
		}
	}
}

// read fills in the keys. It asks for sizes first, so that it never fetches a large string or hash.
func (r *redisReader) read(keys []*redisKey) {
	pipeline(r, keys, redis.String, func(k *redisKey) redis.Args { return redis.Args{"TYPE", k.name} },
		func(k *redisKey, kind string) {
			if k.kind, k.gone = kind, kind == "none"; kind != "string" && kind != "hash" {
				k.skip = "its type is " + kind
			}
		})
	only := func(kind, command string, more ...any) func(*redisKey) redis.Args {
		return func(k *redisKey) redis.Args {
			if k.kind != kind {
				return nil
			}
			return redis.Args{command, k.name}.Add(more...)
		}
	}
	pipeline(r, keys, redis.String, only("string", "GETRANGE", 0, 63),
		func(k *redisKey, value string) { k.pairs = []string{counter.RedisValueKey, value} })
	pipeline(r, keys, redis.Int, only("hash", "HLEN"), func(k *redisKey, fields int) {
		if fields > counter.GroupCountersMax {
			k.skip = fmt.Sprintf("it has %d fields, and a group holds at most %d", fields, counter.GroupCountersMax)
		}
	})
	pipeline(r, keys, redis.Strings, only("hash", "HGETALL"),
		func(k *redisKey, pairs []string) { k.pairs, k.gone = pairs, len(pairs) == 0 })
	r.readExpiries(keys)
}

func (r *redisReader) readExpiries(keys []*redisKey) {
	command, fromMs := "PEXPIRETIME", int64(0)
	if !r.hasExpireTime {
		command, fromMs = "PTTL", time.Now().UnixMilli()
	}
	pipeline(r, keys, redis.Int64, func(k *redisKey) redis.Args { return redis.Args{command, k.name} },
		func(k *redisKey, ms int64) {
			if k.gone = ms == missingInRedis; ms >= 0 {
				k.expiresMs = fromMs + min(ms, counter.ExpiryTimeMaxMs)
			}
		})
	pipeline(r, keys, redis.Int64s, func(k *redisKey) redis.Args {
		if k.kind != "hash" || !r.hasFieldExpiry {
			return nil
		}
		command := redis.Args{"HPEXPIRETIME", k.name, "FIELDS", len(k.pairs) / 2}
		for i := 0; i < len(k.pairs); i += 2 {
			command = append(command, k.pairs[i])
		}
		return command
	}, func(k *redisKey, times []int64) { k.fieldsMs = times })
}

// missingInRedis is the expiry that Redis reports for a key or field that does not exist.
const missingInRedis = -2

// pipeline sends a command for each key that is still wanted, and passes the replies to take. A nil
// command is not sent.
func pipeline[T any](r *redisReader, keys []*redisKey, convert func(any, error) (T, error), command func(*redisKey) redis.Args, take func(*redisKey, T)) {
	var asked []*redisKey
	for _, k := range keys {
		if k.gone || k.skip != "" || r.err != nil {
			continue
		}
		if words := command(k); words != nil {
			asked, r.err = append(asked, k), r.conn.Send(words[0].(string), words[1:]...)
		}
	}
	if r.err == nil {
		r.err = r.conn.Flush()
	}
	for i := 0; i < len(asked) && r.err == nil; i++ {
		switch reply, err := convert(r.conn.Receive()); {
		case err == nil:
			take(asked[i], reply)
		case strings.HasPrefix(err.Error(), "WRONGTYPE"):
			asked[i].skip = "its type changed while it was read"
		default:
			r.err = fmt.Errorf("the key %s: %w", hint.Shorten(asked[i].name), err)
		}
	}
}

// add adds all fields of a key to the table, or none.
func (r *redisReader) add(k *redisKey) {
	if k.gone {
		return
	}
	rows, reason := k.rows(counter.GroupOfKey(r.database, k.name))
	if reason != "" {
		r.Skipped(k.name, reason)
	}
	r.table.rows = append(r.table.rows, rows...)
}

// rows returns the counters of a key, or the reason to skip it.
func (k *redisKey) rows(group string) (rows []Row, reason string) {
	if k.skip != "" {
		return nil, k.skip
	}
	if len(k.name) > counter.RedisKeyBytesMax {
		return nil, fmt.Sprintf("its name has %d bytes; at most %d are allowed", len(k.name), counter.RedisKeyBytesMax)
	}
	for i := range len(k.pairs) / 2 {
		field, expiresMs := k.pairs[2*i], k.expiresMs
		value, refusal := counter.ParseValue(k.pairs[2*i+1])
		switch {
		case refusal != nil && k.kind == "string":
			return nil, "its value is not a 64-bit integer"
		case refusal != nil:
			return nil, fmt.Sprintf("its field %s is not a 64-bit integer", hint.Shorten(field))
		case counter.CheckKey(field) != nil:
			return nil, fmt.Sprintf("its field %s is not 1 to %d characters of UTF-8 without control characters", hint.Shorten(field), counter.KeyCharactersMax)
		case i >= len(k.fieldsMs):
		case k.fieldsMs[i] == missingInRedis:
			continue
		case k.fieldsMs[i] > 0 && (expiresMs == 0 || k.fieldsMs[i] < expiresMs):
			expiresMs = k.fieldsMs[i]
		}
		rows = append(rows, Row{Group: group, Key: field, Value: value, Expiry: expiryAt(min(expiresMs, counter.ExpiryTimeMaxMs))})
	}
	return rows, ""
}
