package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"time"

	"tally/bench/internal/rig"
)

const (
	presentViewers  = 5000
	presenceTTL     = 30 * time.Second
	presenceRenewal = presenceTTL / 3
)

// presence measures how much an archive grows while viewers do nothing but stay. The archive is
// compressed, so that depends mostly on the randomness in their IDs.
func (b *bench) presence(ctx context.Context) error {
	for _, form := range []struct {
		name  string
		newID func() string
	}{
		{"9 random digits", func() string { return fmt.Sprintf("%09d", rand.IntN(1e9)) }},
		{"UUIDs", func() string { return uuid(rand.Int()) }},
	} {
		grown, err := b.archiveRenewals(ctx, filepath.Join(b.Dir, form.name), form.newID)
		if err := errors.Join(err, b.KillAll()); err != nil {
			return err
		}
		fmt.Printf("with %s as user IDs: %.1f bytes for a renewal\n", form.name, float64(grown)/presentViewers)
	}
	return nil
}

// archiveRenewals returns the bytes by which an archive grows while each viewer is renewed once.
func (b *bench) archiveRenewals(ctx context.Context, dir string, newID func() string) (int64, error) {
	n, err := b.single(b.program, "--backup-to", dir, "--backup-interval", "1s")
	if err != nil {
		return 0, err
	}
	if _, err := startReady(ctx, n); err != nil {
		return 0, err
	}
	if err := awaitBase(ctx, n); err != nil {
		return 0, err
	}
	open := overHTTP1(toFirst([]string{n.HTTPAddr}, false), func(int) []byte {
		const query = `{"user":%q,"reads":[{"group":"live","present":"viewers","ttl":%q}]}`
		return streamRequest(http.MethodPost, "/v1/query", fmt.Sprintf(query, newID(), presenceTTL))
	})
	c, err := gather(ctx, presentViewers, open, func(int64) {})
	if err != nil {
		return 0, err
	}
	defer c.close()
	size := func() int64 {
		files, _ := filepath.Glob(filepath.Join(dir, "*", "log-*")) // the pattern is valid
		return bytesOf(files)
	}
	// The viewers came together, so they are renewed together. Both sizes are read between two renewals.
	if err := rig.Sleep(ctx, presenceRenewal/2); err != nil {
		return 0, err
	}
	before := size()
	err = rig.Sleep(ctx, presenceRenewal)
	return size() - before, err
}
