package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log"
	"slices"
	"strings"
	"time"

	"tally/client"
	"tally/counter"
)

// prefix begins the name of each customer's group. The group has a counter for each meter.
const prefix = "usage:"

var errOvertaken = errors.New("another consumer has stored these changes; continuing from its cursor")

// copyUsage stores the changes after the stored cursor, or from start if there is none. After any
// error it is safe to call it again, even if the outcome of a commit is unknown.
func copyUsage(ctx context.Context, db *sql.DB, tally *client.Client, start client.WatchOption) error {
	var cursor string
	if err := db.QueryRowContext(ctx, `SELECT cursor FROM progress`).Scan(&cursor); err != nil {
		return err
	}
	if cursor != "" {
		log.Print("continuing from the cursor ", cursor)
		start = client.From(cursor)
	}
	first := true
	for page, err := range tally.Changes(ctx, prefix, start, client.OnceIDs(), client.Confirms()) {
		if err != nil {
			return err
		}
		if err := storePage(ctx, db, cursor, page); err != nil {
			return err
		}
		if first {
			log.Print("billing has reached the cursor ", page.Cursor)
		}
		cursor, first = page.Cursor, false
	}
	return nil
}

// storePage stores the usage, the notices and the cursor of a page in one transaction. It does nothing
// unless the stored cursor is still previous. So two consumers never store the same change.
func storePage(ctx context.Context, db *sql.DB, previous string, page client.ChangePage) error {
	changes, err := json.Marshal(usageIn(page.Events))
	if err != nil {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	err = tx.QueryRowContext(ctx, `UPDATE progress SET cursor = $1 WHERE cursor = $2 RETURNING true`, page.Cursor, previous).Scan(new(bool))
	if errors.Is(err, sql.ErrNoRows) {
		return errOvertaken
	}
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, book, string(changes)); err != nil {
		return err
	}
	return tx.Commit()
}

// book lists the billed changes as events, and adds them to the usage of their hour. It puts a notice
// into the outbox for each change that takes a counter from below 80% of its quota to at least that.
const book = `
WITH change AS (
    SELECT *, sign * delta AS amount FROM jsonb_to_recordset($1)
    AS (id text, event text, customer text, meter text, time timestamptz, value numeric, sign integer, delta numeric,
        billed boolean, moves boolean)
), listed AS (
    INSERT INTO events SELECT customer, meter, event, time, amount FROM change WHERE billed
), booked AS (
    INSERT INTO usage
    SELECT customer, meter, date_trunc('hour', time, 'UTC'), sum(amount) FROM change WHERE billed GROUP BY 1, 2, 3
    ON CONFLICT (customer, meter, hour) DO UPDATE SET amount = usage.amount + excluded.amount
)
INSERT INTO outbox (id, notice)
SELECT id, jsonb_build_object('id', id, 'customer', customer, 'meter', meter, 'used', value, 'quota', quota, 'time', time)
FROM change JOIN quotas USING (customer, meter)
WHERE moves AND value - amount < 0.8 * quota AND value >= 0.8 * quota`

// change is a row of the statement book.
type change struct {
	ID       string    `json:"id"`
	Event    string    `json:"event,omitempty"` // the IDs of once in the same batch
	Customer string    `json:"customer"`
	Meter    string    `json:"meter"`
	Time     time.Time `json:"time"`
	Value    int64     `json:"value"`
	Sign     int       `json:"sign"`
	Delta    int64     `json:"delta"`
	Billed   bool      `json:"billed"` // false while the amount is only held
	Moves    bool      `json:"moves"`  // false for a confirm, because its hold has already changed the counter
}

// mergeMark begins the ID of once in each batch of "tally import --merge".
const mergeMark = "merge:"

// usageIn returns the increases, the decreases and the confirms. It leaves out merges, which bring back
// or move amounts that were used earlier. A set, a delete or an expiry starts a new period of the quota,
// and refunds nothing.
func usageIn(events []client.Event) []change {
	changes := []change{}
	ids := map[uint64][]string{} // by revision; they precede the changes of their batch, in the same page
	isMerge := func(id string) bool { return strings.HasPrefix(id, mergeMark) }
	for _, e := range events {
		if e.Kind == counter.Once {
			ids[e.Revision] = append(ids[e.Revision], e.ID)
		}
		if slices.ContainsFunc(ids[e.Revision], isMerge) {
			continue
		}
		c := change{
			ID: e.Cursor, Customer: strings.TrimPrefix(e.Group, prefix), Meter: e.Key,
			Time: time.UnixMilli(e.TimeMs), Value: e.Value, Event: strings.Join(ids[e.Revision], " "),
		}
		switch e.Kind {
		case counter.Increase:
			c.Sign, c.Delta, c.Billed, c.Moves = 1, e.Delta, e.Hold == "", true
		case counter.Decrease:
			c.Sign, c.Delta, c.Billed, c.Moves = -1, e.Delta, e.Hold == "", true
		case counter.Confirm:
			c.Sign, c.Delta, c.Billed = 1, e.Amount, true
		default:
			continue
		}
		changes = append(changes, c)
	}
	return changes
}
