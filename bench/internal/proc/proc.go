// Package proc reads what processes use from Linux's /proc. All figures are 0 on other systems, and
// for a process that has ended.
package proc

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Fields of /proc/PID/stat.
const (
	statAfterName   = 3
	statParent      = 4
	statUser        = 14
	statSystem      = 15
	statEndedUser   = 16 // of children that have ended
	statEndedSystem = 17
)

// clockTick is the unit of times in /proc, on every Linux.
const clockTick = 10 * time.Millisecond

// CPUTime returns the CPU time that the processes have used together, including that in the kernel
// and that of children that have ended.
func CPUTime(pids ...int) (sum time.Duration) {
	for _, pid := range pids {
		stat := read(pid, "stat")
		for _, field := range []int{statUser, statSystem, statEndedUser, statEndedSystem} {
			sum += time.Duration(statField(stat, field)) * clockTick
		}
	}
	return sum
}

// Memory returns the largest resident memory of any of the processes, now and ever, in bytes.
func Memory(pids ...int) (now, peak int64) {
	for _, pid := range pids {
		status := read(pid, "status")
		now = max(now, int64(number(statusField(status, "VmRSS")))<<10)
		peak = max(peak, int64(number(statusField(status, "VmHWM")))<<10)
	}
	return now, peak
}

// OpenFiles returns the largest number of files that any of the processes has open.
func OpenFiles(pids ...int) (most int) {
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/fd", pid)
		// Since Linux 6.2 the size is the count, which saves listing thousands of files.
		if info, err := os.Stat(dir); err == nil && info.Size() > 0 {
			most = max(most, int(info.Size()))
			continue
		}
		files, _ := os.ReadDir(dir)
		most = max(most, len(files))
	}
	return most
}

// Reads returns how many times the processes have called read, together.
func Reads(pids ...int) (sum int) {
	for _, pid := range pids {
		sum += number(statusField(read(pid, "io"), "syscr"))
	}
	return sum
}

// Children returns the child processes of the parents.
func Children(parents ...int) (children []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid := number(entry.Name())
		if pid > 0 && slices.Contains(parents, statField(read(pid, "stat"), statParent)) {
			children = append(children, pid)
		}
	}
	return children
}

// WithChildren returns the processes and their children. PostgreSQL has one for each connection.
func WithChildren(pids ...int) []int { return append(Children(pids...), pids...) }

// Cores returns the cores on which this process may run.
func Cores() []int {
	return parseCores(statusField(read(os.Getpid(), "status"), "Cpus_allowed_list"))
}

// parseCores expands a list such as "0-2,5".
func parseCores(list string) (cores []int) {
	for _, part := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) {
		first, last, _ := strings.Cut(part, "-")
		for core := number(first); core <= max(number(first), number(last)); core++ {
			cores = append(cores, core)
		}
	}
	return cores
}

func read(pid int, file string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	return string(text)
}

// statField returns a field after the name, which is in parentheses and can have spaces.
func statField(stat string, field int) int {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if field-statAfterName >= len(fields) {
		return 0
	}
	return number(fields[field-statAfterName])
}

// statusField returns the first word of a line's value.
func statusField(status, name string) (word string) {
	_, rest, _ := strings.Cut(status, "\n"+name+":")
	_, _ = fmt.Sscan(rest, &word)
	return word
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}
