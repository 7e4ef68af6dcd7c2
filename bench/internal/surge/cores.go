package surge

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"strconv"

	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
	"tally/internal/launch"
)

// divideCores confines this process and its later children to one core, and returns another.
func divideCores(ctx context.Context) (forNodes string, err error) {
	cores := proc.Cores()
	if len(cores) < 2 {
		return "", errors.New("this benchmark needs Linux and two cores")
	}
	return strconv.Itoa(cores[0]), moveToCore(ctx, os.Getpid(), cores[len(cores)-1])
}

func moveToCore(ctx context.Context, pid, core int) error {
	_, err := rig.Execute(ctx, "taskset", "-a", "-c", "-p", strconv.Itoa(core), strconv.Itoa(pid))
	return err
}

// killElsewhere kills nodes on the callers' core. The kernel needs long to free their sockets and
// memory, and real survivors do not pay for that.
func killElsewhere(ctx context.Context, nodes []*launch.Node) error {
	for _, n := range nodes {
		if err := moveToCore(ctx, n.Process.PID, proc.Cores()[0]); err != nil {
			return err
		}
	}
	return rig.Kill(nodes)
}

// ownSession returns a command that runs in a new session. Linux divides a core between sessions
// first (autogroups), so the nodes' share does not depend on their threads or on the callers.
func ownSession(command ...string) []string { return append([]string{"setsid"}, command...) }

// busyLoop ends by itself if the given process is killed. Each iteration calls read once, so that the
// kernel counts them. The rest is computing, because system calls slow down less on a busy host.
const busyLoop = `while [ -d /proc/%d ]; do
	i=0; while [ $i -lt 200 ]; do i=$((i + 1)); done
	read -r _ </dev/null
done`

// withBusyLoops keeps a core busy while during runs. A fraction of a loop is one with a lower priority.
func withBusyLoops(core string, count float64, during func(loops []int) error) error {
	var loops []int
	for left := count; left > 0; left-- {
		script := fmt.Sprintf(busyLoop, os.Getpid())
		if left < 1 {
			script = fmt.Sprintf("echo %d >/proc/self/autogroup; %s", niceness(left), script)
		}
		command := ownSession("taskset", "-c", core, "sh", "-c", script)
		loop := exec.Command(command[0], command[1:]...)
		if err := loop.Start(); err != nil {
			return err
		}
		loops = append(loops, loop.Process.Pid)
		defer func() {
			_ = loop.Process.Kill()
			_ = loop.Wait() // it reports the signal
		}()
	}
	return during(loops)
}

// niceness returns the nice value that gives a fraction of the usual weight. Each step divides it by 1.25.
func niceness(fraction float64) int {
	return min(19, int(math.Round(-math.Log(fraction)/math.Log(1.25))))
}
