package archive

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
)

// flaky is a Store that refuses downloads until a time. Then each breaks off 20 bytes later than the
// one before.
type flaky struct {
	Store
	status int
	until  time.Time
	bytes  atomic.Int64
}

func (s *flaky) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if time.Now().Before(s.until) {
		return nil, minio.ErrorResponse{StatusCode: s.status}
	}
	data, err := readFile(ctx, s.Store, name, logBytesMax)
	if cut := s.bytes.Add(20); cut < int64(len(data)) {
		return io.NopCloser(io.MultiReader(bytes.NewReader(data[:cut]), iotest.ErrReader(io.ErrUnexpectedEOF))), err
	}
	return io.NopCloser(bytes.NewReader(data)), err
}

func TestRestoreOutlastsTransientFailures(t *testing.T) {
	for _, test := range []struct {
		status int
		outage time.Duration
		works  bool
	}{{http.StatusServiceUnavailable, 55 * time.Second, true}, {http.StatusServiceUnavailable, 65 * time.Second, false}, {http.StatusForbidden, time.Millisecond, false}} {
		synctest.Test(t, func(t *testing.T) {
			store := &flaky{Store: openDirectory(t, golden), status: test.status, until: time.Now().Add(test.outage)}
			var left []int64
			state, err := Read(t.Context(), store, Until{}, func(done, total int64) { left = append(left, total-done) })
			if (err == nil) != test.works || test.works && (state.Reached.Revision != 6 || left[0] == 0 || left[len(left)-1] != 0) {
				t.Errorf("%+v: got %+v, %v; the progress had %v bytes left", test, state, err, left)
			}
		})
	}
}
