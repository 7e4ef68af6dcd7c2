package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/redis/go-redis/v9"

	"tally/bench/internal/rig"
	"tally/internal/launch/load"
)

// importedMax is the most groups in one turn of an import.
const importedMax = 100_000

func (r *room) dataJobs() []job {
	return []job{{
		name: "export", what: "groups per second, with tally export or with SCAN and HGETALL",
		tally: r.exportTally, redis: r.exportRedis,
	}, {
		name: "import", what: "new groups per second, with tally import or with redis-cli --pipe",
		tally: r.importTally, redis: r.importRedis,
	}}
}

// timeOnce measures a single call that handles count groups.
func timeOnce(ctx context.Context, count int, call func(context.Context) error) (load.Report, error) {
	return timeCalls(ctx, count, 0, 0, call)
}

func (r *room) runTally(ctx context.Context, arguments ...string) error {
	_, err := rig.Execute(ctx, append([]string{r.program, "--endpoints", strings.Join(r.tally.tally.URLs, ",")}, arguments...)...)
	return err
}

func (r *room) exportTally(ctx context.Context) (load.Report, error) {
	file := filepath.Join(r.dir, "export.csv")
	report, err := timeOnce(ctx, r.size, func(ctx context.Context) error { return r.runTally(ctx, "export", "--prefix", "group", file) })
	return report, errors.Join(err, r.checkExport(file))
}

func (r *room) exportRedis(ctx context.Context) (load.Report, error) {
	file := filepath.Join(r.dir, "export.csv")
	report, err := timeOnce(ctx, r.size, func(ctx context.Context) error {
		var text []byte
		for cursor := uint64(0); ; {
			keys, next, err := r.redisClient.Scan(ctx, cursor, "group*", 1000).Result()
			if err != nil {
				return err
			}
			pipeline := r.redisClient.Pipeline()
			hashes := make([]*redis.MapStringStringCmd, len(keys))
			for i, key := range keys {
				hashes[i] = pipeline.HGetAll(ctx, key)
			}
			if _, err := pipeline.Exec(ctx); err != nil {
				return err
			}
			for i, hash := range hashes {
				for field, value := range hash.Val() {
					text = fmt.Appendf(text, "%s,%s,%s\n", keys[i], field, value)
				}
			}
			if cursor = next; cursor == 0 {
				return os.WriteFile(file, text, 0o600)
			}
		}
	})
	return report, errors.Join(err, r.checkExport(file))
}

// checkExport checks that a file has all groups, and removes it.
func (r *room) checkExport(file string) error {
	text, err := os.ReadFile(file)
	if groups := bytes.Count(text, []byte(",views,")); err == nil && groups != r.size {
		err = fmt.Errorf("the export has %d groups instead of %d", groups, r.size)
	}
	return errors.Join(err, os.Remove(file))
}

// newGroups writes a file with a line for each of some groups that no earlier turn had.
func (r *room) newGroups(header, line string) (file string, count int, _ error) {
	r.imports++
	text, count := []byte(header), min(r.size, importedMax)
	for i := range count {
		text = fmt.Appendf(text, line, fmt.Sprintf("import%d:%07d", r.imports, i))
	}
	file = filepath.Join(r.dir, "import.csv")
	return file, count, os.WriteFile(file, text, 0o600)
}

func (r *room) importTally(ctx context.Context) (load.Report, error) {
	file, count, err := r.newGroups("group,key,value\n", "%[1]s,likes,1\n%[1]s,views,1\n")
	if err != nil {
		return load.Report{}, err
	}
	return timeOnce(ctx, count, func(ctx context.Context) error { return r.runTally(ctx, "import", file) })
}

func (r *room) importRedis(ctx context.Context) (load.Report, error) {
	file, count, err := r.newGroups("", "HSET %s likes 1 views 1\r\n")
	if err != nil {
		return load.Report{}, err
	}
	return timeOnce(ctx, count, func(ctx context.Context) error {
		commands, err := os.Open(file)
		if err != nil {
			return err
		}
		defer func() { _ = commands.Close() }()
		host, port, _ := net.SplitHostPort(r.redis.Nodes[0].RedisAddr)
		pipe := exec.CommandContext(ctx, "redis-cli", "-h", host, "-p", port, "--pipe")
		pipe.Stdin = commands
		if output, err := pipe.CombinedOutput(); err != nil {
			return fmt.Errorf("redis-cli: %w\n%s", err, output)
		}
		return r.redis.flush(ctx)
	})
}
