package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

// pythonVersions also fails early if the interpreter lacks a library. Without hiredis, redis-py would be slower.
const pythonVersions = `import aiohttp, hiredis, platform, redis, urllib3
print("Python", platform.python_version(), "aiohttp", aiohttp.__version__, "redis-py", redis.__version__, "hiredis", hiredis.__version__)`

func (b *bench) parsePython(arguments []string) error {
	flags := flag.NewFlagSet("scripts/bench.sh python", flag.ExitOnError)
	flags.StringVar(&b.interpreter, "python", "python3", "`program` of Python 3.11 or newer, with urllib3, aiohttp, redis and hiredis")
	flags.IntVar(&b.rounds, "rounds", 3, "`number` of turns of each client")
	flags.DurationVar(&b.duration, "time", 2*time.Second, "how long a turn takes")
	_ = flags.Parse(arguments) // it exits after an error
	if flags.NArg() > 0 || b.rounds < 1 || b.duration <= 0 {
		return errors.New("python takes only flags, and its numbers and times must be more than 0")
	}
	return nil
}

// python compares AsyncClient with redis.asyncio. Both make writes that are safe to retry.
func (b *bench) python(ctx context.Context) (err error) {
	versions, err := rig.Execute(ctx, b.interpreter, "-c", pythonVersions)
	if err != nil {
		return err
	}
	program, version, err := findRedis(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%s\n%s\n", versions, version)
	tally := &subject{start: startTally}
	redis := &subject{start: startRedisWithKeys, program: program}
	defer func() { err = errors.Join(err, stopAll([]*subject{tally, redis})) }()
	if err := errors.Join(tally.open(ctx, &b.Rig), redis.open(ctx, &b.Rig)); err != nil {
		return err
	}
	leader, err := tally.tally.Leader(ctx)
	if err != nil {
		return err
	}
	urls := slices.Concat(tally.tally.URLs[leader:], tally.tally.URLs[:leader])
	primary := []string{redis.Nodes[0].RedisAddr, increaseOnce.Hash()}
	for _, tasks := range []int{64, 512} {
		contenders := []turns.Contender{
			b.inPython("redis.asyncio", "redis", tasks, primary),
			b.inPython("redis.asyncio with WAIT", "redis-wait", tasks, primary),
			b.inPython("AsyncClient", "tally", tasks, urls),
		}
		if err := turns.Compare(ctx, os.Stdout, fmt.Sprintf("changes by %d tasks", tasks), b.rounds, contenders); err != nil {
			return err
		}
	}
	return nil
}

// inPython returns a contender that runs each turn in a new process of python.py.
func (b *bench) inPython(name, client string, tasks int, addresses []string) turns.Contender {
	command := []string{
		b.interpreter, "-B", "bench/clients/python.py", client,
		fmt.Sprint(tasks), fmt.Sprint(warmup.Seconds()), fmt.Sprint(b.duration.Seconds()),
	}
	costs := new(turns.Costs)
	return turns.Contender{Name: name, Costs: costs, Turn: func(ctx context.Context) (load.Report, error) {
		child, err := rig.StartChild(ctx, slices.Concat(command, addresses)...)
		if err != nil {
			return load.Report{}, err
		}
		var turn struct {
			load.Report
			ClientMicros float64 `json:"clientMicros"`
		}
		err = child.Receive(&turn)
		costs.Add("client µs", turn.ClientMicros)
		return turn.Report, errors.Join(err, child.Close())
	}}
}
