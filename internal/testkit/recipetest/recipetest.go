// Package recipetest tests the recipes in examples/, which answer each command with one line.
package recipetest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/manual"
)

// Wait is the step of a schedule in which WaitTime passes.
const Wait = "wait"

// WaitTime lets a hold of ten minutes outlast one Wait, but not two. No multiple of it is the lifetime
// of an idempotency key: a client cannot know the outcome if its key expires during the request.
const WaitTime = 7 * time.Minute

// WaitDays is the step in which almost seven days pass. The recipes remember an ID for that long.
const WaitDays = "wait for days"

// Waits returns how many times WaitTime passes in a step, which is 0 for a command.
func Waits(step string) int {
	return map[string]int{Wait: 1, WaitDays: int(167 * time.Hour / WaitTime)}[step]
}

// Deliver returns the commands as a bad queue delivers them: dropped, repeated, late and out of order.
// A Wait can come between any two.
func Deliver(random *rand.Rand, commands []string) (schedule []string) {
	for _, command := range slices.Backward(commands) {
		for range []int{0, 1, 1, 1, 2, 2, 3}[random.IntN(7)] {
			delayMax := []int{0, 3, len(schedule)}[random.IntN(3)]
			schedule = slices.Insert(schedule, random.IntN(min(delayMax, len(schedule))+1), command)
		}
	}
	for range len(schedule) / 6 {
		schedule = slices.Insert(schedule, random.IntN(len(schedule)), Wait)
	}
	return schedule
}

// Start runs a program until the test ends. The returned function sends it a line and reads the
// answer, which is empty if the program has ended.
func Start(ctx context.Context, t *testing.T, name string, args ...string) func(line string) string {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Error(err)
	}
	t.Cleanup(func() {
		// The program ends with its input, or was killed by ctx.
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	answers := bufio.NewReader(out)
	return func(line string) string {
		_, writeErr := fmt.Fprintln(in, line)
		answer, err := answers.ReadString('\n')
		if err := errors.Join(writeErr, err); err != nil {
			t.Errorf("%s: %v", line, err)
		}
		return strings.TrimSpace(answer)
	}
}

// CheckQuotes checks that each block of a language is a part of one of the files.
func CheckQuotes(t *testing.T, page, language string, files ...string) {
	CheckQuotesBelow(t, page, "", language, files...)
}

// CheckQuotesBelow is like CheckQuotes, but checks only the blocks below a heading.
func CheckQuotesBelow(t *testing.T, page, heading, language string, files ...string) {
	for _, block := range manual.Blocks(t, page, heading, language) {
		if !slices.ContainsFunc(files, func(file string) bool { return strings.Contains(read(t, file), block) }) {
			t.Errorf("%s quotes code that is not in %s:\n%s", page, files, block)
		}
	}
}

// CheckDialogue sends the commands in the text blocks of a page, and compares the answers.
func CheckDialogue(t *testing.T, page string, ask func(string) string) {
	for _, exchange := range strings.Split(strings.Join(manual.Blocks(t, page, "", "text"), ""), "> ")[1:] {
		command, want, _ := strings.Cut(strings.TrimSpace(exchange), "\n")
		if got := ask(command); got != want {
			t.Errorf("%s: the answer to %q is %s, not %s", page, command, got, want)
		}
	}
}

func read(t *testing.T, file string) string {
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
