package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

func TestNoChildIsLeft(t *testing.T) {
	need.Program(t, "setsid")
	hangs := errors.New("it hangs")
	for line, want := range map[string]error{
		`sleep 600 & echo $!`:                           nil,
		`setsid sh -c 'echo $$; exec sleep 600' & wait`: hangs,
	} {
		reader, writer, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		defer writer.Close()
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, line, nil, writer) }()
		var child int
		if _, err := fmt.Fscan(reader, &child); err != nil {
			t.Fatal(err)
		}
		if want != nil {
			cancel(want)
		}
		if err := <-ended; !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", line, err, want)
		}
		await.True(t, "the end of the child", func() bool {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
			return err != nil || strings.Contains(string(stat), ") Z ")
		})
	}
}
