package main

import (
	"fmt"
	"io"
	"time"

	"tally/counter"
	"tally/fsm"
)

// backupAheadMax is how far the log time of a backup may be ahead of this machine's clock without a
// warning.
const backupAheadMax = time.Minute

// resetTime returns the backup with its log time set back to the present, and the lines to print once
// it is restored. The caller closes the result.
func resetTime(backup io.Reader, keepDeadlines bool) (_ io.ReadCloser, notes []string, _ error) {
	machine := fsm.NewMachine(fsm.Config{})
	if err := machine.Restore(io.NopCloser(backup)); err != nil {
		return nil, nil, err
	}
	fromMs, now := machine.TimeMs(), time.Now()
	watermarkMs, unguardedMs, err := machine.ResetTime(now, keepDeadlines)
	if err != nil {
		return nil, nil, err
	}
	notes = append(notes, fmt.Sprintf("note: log time was set back from %s to %s", counter.TimeText(fromMs), counter.TimeText(now.UnixMilli())))
	if watermarkMs > now.UnixMilli() {
		notes = append(notes, fmt.Sprintf("note: writes whose idempotency keys are UUIDv7 keys made before %s are refused, so start the clients after that time", counter.TimeText(watermarkMs)))
	}
	if unguardedMs != 0 {
		notes = append(notes, fmt.Sprintf("warning: the old cluster had already evicted idempotency keys with times up to %s; "+
			"a write with such a UUIDv7 counts twice if it is sent again when the clocks reach the key's timestamp, "+
			"so make sure that no client or queue still retries writes from before the restore", counter.TimeText(unguardedMs)))
	}
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(machine.Backup(writer)) }() // closing the reader ends this
	return reader, notes, nil
}

// warnOfFutureTime warns if a new cluster begins with a log time that is ahead of this machine's clock.
func (p *program) warnOfFutureTime(c fsm.Contents) {
	if ahead := time.Until(time.UnixMilli(c.TimeMs)); ahead > backupAheadMax {
		fmt.Fprintf(p.Stderr, "warning: the new cluster's log time is %v ahead of this machine's clock; if the clock is right, "+
			"restore a backup with --reset-time, as in docs/operating/backup.md#a-clock-was-ahead\n", ahead.Round(time.Second))
	}
}
