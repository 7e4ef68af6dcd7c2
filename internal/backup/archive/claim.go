package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"time"

	"tally/internal/backup/objstore"
)

// A copy of a cluster's volumes looks like a restart, except that the original still runs. So a run
// writes a claim before it continues a series, and waits. The leader of a running cluster polls for
// the next claim, and answers with one of its own. The run that came first keeps the series.
//
// A run is a cluster from its start until all of its nodes have stopped. The nodes tell each other
// its random ID and never store it, so a copy has another one.
const (
	claimBytesMax = 1024
	// claimsRead is how many of the newest claims a new leader reads.
	claimsRead = 16
	// pollPeriodMax is the longest time between two polls, and answerTime what an answer may take.
	// A new run waits for both before its first upload.
	pollPeriodMax = 2 * time.Minute
	answerTime    = 3 * time.Second
	// stopWaitMax shortens that wait for a node that stops, so that it uploads its last changes.
	stopWaitMax = 8 * time.Second
)

// errTaken means that the series is no longer as this leader has left it.
var errTaken = errors.New("another cluster has taken over this cluster's folder in the archive, or files were deleted")

// claim is the content of a file claim-NUMBER. A corrupt one has only its number.
type claim struct {
	number int
	Run    string `json:"run"`
	First  int    `json:"first"`  // the number of the run's first claim
	FromMs int64  `json:"fromMs"` // the log time at which the run's wait ends
	PollMs int64  `json:"pollMs"`
	KeepMs int64  `json:"keepMs"`
}

func claimName(number int) string { return fmt.Sprintf("%s%09d", objstore.ClaimPrefix, number) }

// refuses reports whether c answers the other claim for a run that came earlier.
func (c claim) refuses(other claim) bool {
	return c.Run != "" && c.Run != other.Run && c.number > other.First && c.First < other.First
}

func decodeClaim(number int, data []byte) claim {
	c := claim{number: number}
	if json.Unmarshal(data, &c) != nil {
		return claim{number: number}
	}
	return c
}

// readClaim returns the zero value if the claim does not exist.
func readClaim(ctx context.Context, store Store, series string, number int) (claim, error) {
	data, err := readFile(ctx, store, path.Join(series, claimName(number)), claimBytesMax)
	if err != nil {
		return claim{}, ignoreMissing(err)
	}
	return decodeClaim(number, data), nil
}

func writeClaim(ctx context.Context, store Store, series string, c claim) error {
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return store.Put(ctx, path.Join(series, claimName(c.number)), bytes.NewReader(data))
}

// standing is what the claims of a series mean for one run.
type standing struct {
	newest  claim
	own     claim         // the run's newest claim, or the zero value
	refused bool          // a running cluster has answered the run's claim
	wait    time.Duration // the time in which a running cluster would answer
}

// isHeldBy reports whether a run was the last to take the series.
func (s standing) isHeldBy(run string) bool {
	return run != "" && s.newest.Run == run
}

func readStanding(ctx context.Context, store Store, s *series, run string) (standing, error) {
	var found standing
	head := s.head()
	for _, number := range s.claims[max(0, len(s.claims)-claimsRead):] {
		c, err := readClaim(ctx, store, s.name, number)
		if err != nil {
			return standing{}, err
		}
		if run != "" && c.Run == run {
			found.own = c
		}
		found.newest, found.refused = c, found.refused || c.refuses(found.own)
		if c.PollMs > 0 && c.FromMs <= head.timeMs {
			found.wait = 0 // this run has already waited for the earlier ones
		}
		found.wait = max(found.wait, min(time.Duration(c.PollMs)*time.Millisecond, pollPeriodMax)+answerTime)
	}
	return found, nil
}
