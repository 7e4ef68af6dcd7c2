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
func (b *bench) python(ctx context.Context) error {
	versions, err := rig.Execute(ctx, b.interpreter, "-c", pythonVersions)
	if err != nil {
		return err
	}
	fmt.Println(versions)
	return b.withBoth(ctx, func(urls, primary []string) error { return b.comparePython(ctx, urls, primary) })
}

func (b *bench) comparePython(ctx context.Context, urls, primary []string) error {
	for _, tasks := range []int{1, 64, 512} {
		contenders := []turns.Contender{
			b.inPython("redis.asyncio", "redis", tasks, primary),
			b.inPython("redis.asyncio with WAIT", "redis-wait", tasks, primary),
			b.inPython("AsyncClient", "tally", tasks, urls),
		}
		if tasks == 1 {
			contenders = contenders[1:] // without WAIT, a lone call takes a second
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
	return inProcess(name, slices.Concat(command, addresses))
}
