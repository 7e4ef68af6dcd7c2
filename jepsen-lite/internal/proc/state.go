//go:build linux

package proc

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// processState returns the state of a process as in proc(5): R, S, D, T, Z, ..., or 0 if it has
// ended. A killed process whose last threads hang in the kernel also counts as Z, although its
// first thread may have the state D.
func processState(pid int) byte {
	dir := "/proc/" + strconv.Itoa(pid)
	state := stateIn(dir + "/stat")
	if state == 'D' && allThreadsDead(threadStates(dir)) {
		return 'Z'
	}
	return state
}

// threadStates returns the states of the existing threads of a process.
func threadStates(dir string) (states []byte) {
	files, err := filepath.Glob(dir + "/task/*/stat")
	if err != nil {
		return nil
	}
	for _, file := range files {
		if s := stateIn(file); s != 0 {
			states = append(states, s)
		}
	}
	return states
}

// allThreadsDead reports whether no thread can run any more. In a live node, some thread of the Go
// runtime always sleeps or runs.
func allThreadsDead(states []byte) bool {
	return !slices.ContainsFunc(states, func(s byte) bool { return s != 'D' && s != 'Z' && s != 'X' })
}

func stateIn(file string) byte {
	data, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	// The name is in parentheses and may contain anything.
	if i := strings.LastIndex(string(data), ") "); i >= 0 && i+2 < len(data) {
		return data[i+2]
	}
	return 0
}
