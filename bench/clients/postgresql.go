package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"tally/bench/internal/rig"
	"tally/internal/launch"
)

const (
	createTable = `CREATE TABLE counters (name text, key text, value bigint NOT NULL, PRIMARY KEY (name, key))`
	upsert      = `INSERT INTO counters VALUES ($1, 'likes', 1) ON CONFLICT (name, key) DO UPDATE SET value = counters.value + 1 RETURNING value`
	upsertAll   = `INSERT INTO counters SELECT name, 'likes', count(*) FROM unnest($1::text[]) AS name GROUP BY name
		ON CONFLICT (name, key) DO UPDATE SET value = counters.value + excluded.value RETURNING name, value`
	selectValue = `SELECT value FROM counters WHERE name = $1 AND key = 'likes'`

	// nobody is the user and the group of the servers if this program is root, which they refuse to be.
	nobody = 65534
)

// findPostgreSQL looks in PATH, and then where Debian puts the server.
func findPostgreSQL(ctx context.Context) (program, version string, err error) {
	if program, err = exec.LookPath("postgres"); err != nil {
		found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
		if len(found) == 0 {
			return "", "", err
		}
		program = found[len(found)-1]
	}
	if program, err = filepath.EvalSymlinks(program); err != nil { // its tools are beside the real file
		return "", "", err
	}
	version, err = rig.Execute(ctx, program, "--version")
	return program, version, err
}

// startPostgreSQL starts a primary with two standbys, of which one must sync each commit. Reads are
// left out, because they ask no quorum.
func startPostgreSQL(ctx context.Context, s *subject) (err error) {
	if s.Nodes, err = s.rig.NewNodes(3); err != nil {
		return err
	}
	password := rand.Text()
	url := "postgres://bench:" + password + "@" + s.Nodes[0].HTTPAddr + "/postgres?sslmode=disable"
	pool, err := pgxpool.New(ctx, url+"&pool_max_conns=64")
	if err != nil {
		return err
	}
	s.close = func() {
		for _, n := range s.Nodes {
			if n.Process != nil { // SIGKILL would leave child processes and shared memory behind
				_, _ = n.Process.End(syscall.SIGQUIT, 10*time.Second)
			}
		}
		pool.Close()
	}
	s.usePool(pool)
	if err := s.startPrimary(ctx, password); err != nil {
		return err
	}
	if err := s.Until(ctx, pool.Ping); err != nil {
		return err
	}
	for _, n := range s.Nodes[1:] {
		if err := s.launchPostgreSQL(ctx, n, "pg_basebackup", "--dbname", url, "--write-recovery-conf", "--checkpoint", "fast"); err != nil {
			return err
		}
	}
	if err := s.Until(ctx, func(ctx context.Context) error {
		return pool.QueryRow(ctx, `SELECT FROM pg_stat_replication WHERE sync_state = 'quorum' HAVING count(*) = 2`).Scan()
	}); err != nil {
		return err
	}
	if _, err := pool.Exec(ctx, createTable); err != nil {
		return err
	}
	for range pool.Config().MaxConns { // each connection starts a process, which no turn should wait for
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release()
	}
	return nil
}

// usePool sets the calls of PostgreSQL.
func (s *subject) usePool(pool *pgxpool.Pool) {
	s.change = func(ctx context.Context, key string) error {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		defer conn.Release()
		err = conn.QueryRow(ctx, upsert, key).Scan(new(int64))
		if pgconn.SafeToRetry(err) {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		return err
	}
	s.batchMode = coalesced
	s.changeAll = func(ctx context.Context, keys []string) error {
		_, err := pool.Exec(ctx, upsertAll, keys)
		return err
	}
	s.value = func(ctx context.Context, key string) (value int64, err error) {
		err = pool.QueryRow(ctx, selectValue, key).Scan(&value)
		return value, err
	}
}

func (s *subject) startPrimary(ctx context.Context, password string) error {
	file := filepath.Join(s.Dir(), "password")
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		if err := errors.Join(os.Chmod(filepath.Dir(s.Dir()), 0o711), os.Chown(s.Dir(), nobody, nobody), os.Chown(file, nobody, nobody)); err != nil {
			return err
		}
	}
	return s.launchPostgreSQL(ctx, s.Nodes[0], "initdb", "--username", "bench", "--pwfile", file, "--auth", "password", "--locale", "C")
}

// launchPostgreSQL creates the data directory of a node with one of PostgreSQL's tools, and starts it.
func (s *subject) launchPostgreSQL(ctx context.Context, n *launch.Node, tool string, arguments ...string) error {
	create := append([]string{filepath.Join(filepath.Dir(s.program), tool), "--pgdata", n.DataDir, "--no-sync"}, arguments...)
	if _, err := rig.Execute(ctx, unprivileged(create...)...); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(n.HTTPAddr)
	return s.rig.Launch(n, unprivileged(s.program, "-D", n.DataDir, "-h", host, "-p", port, "-k", "", "-c", "synchronous_standby_names=ANY 1 (*)")...)
}

func unprivileged(command ...string) []string {
	if os.Geteuid() != 0 {
		return command
	}
	return append([]string{"setpriv", fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups", "--pdeathsig=QUIT"}, command...)
}
