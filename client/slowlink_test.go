package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
)

const megabit = 125_000 // in bytes

// slowLink is a transport that carries so many bytes per second.
type slowLink struct {
	node      *script
	perSecond int
}

func (l slowLink) carry(ctx context.Context, bytes int) error {
	select {
	case <-time.After(time.Duration(bytes) * time.Second / time.Duration(l.perSecond)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := l.carry(r.Context(), int(r.ContentLength)); err != nil {
		return nil, err
	}
	response, err := l.node.RoundTrip(r)
	if err == nil {
		response.Body = slowBody{response.Body, r.Context(), l}
	}
	return response, err
}

// standard returns an *http.Transport that sends its requests over link.
func standard(link http.RoundTripper) http.RoundTripper {
	transport := &http.Transport{}
	transport.RegisterProtocol("http", link)
	return transport
}

type slowBody struct {
	io.ReadCloser
	ctx  context.Context
	link slowLink
}

func (b slowBody) Read(into []byte) (int, error) {
	n, err := b.ReadCloser.Read(into[:min(len(into), 1000)])
	if err != nil {
		return n, err
	}
	return n, b.link.carry(b.ctx, n)
}

// listOfMegabits replies with a list of one group that has this size.
func listOfMegabits(size int) http.HandlerFunc {
	return ok(`{"revision":5,"groups":[{"group":"room","size":1,"modRevision":5,"counters":{"likes":1}}]}` + strings.Repeat(" ", size*megabit))
}

func TestDownloadContinuesWhileItMakesProgress(t *testing.T) {
	large, small := listOfMegabits(6), listOfMegabits(0)
	for name, test := range map[string]struct {
		steps     []http.HandlerFunc
		perSecond int
		options   []client.Option
		seconds   time.Duration
		want      error
	}{
		"a slow link":         {[]http.HandlerFunc{large}, megabit, nil, 6, nil},
		"two frozen nodes":    {[]http.HandlerFunc{hang, hang, small}, megabit, nil, 6, nil},
		"a trickle":           {[]http.HandlerFunc{large, small}, 1000, nil, 3, nil},
		"an explicit timeout": {[]http.HandlerFunc{large, small}, megabit, []client.Option{client.WithAttemptTimeout(3 * time.Second)}, 3, nil},
		"the call's timeout":  {[]http.HandlerFunc{large}, megabit, within(5 * time.Second), 5, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := dialTwo(t, standard(slowLink{&script{steps: test.steps}, test.perSecond}), test.options...), time.Now()
			var got error
			for _, err := range c.Groups(t.Context(), "") {
				got = err
			}
			if took := time.Since(began); !errors.Is(got, test.want) || took/time.Second != test.seconds {
				t.Errorf("%s: got %v after %v", name, got, took)
			}
		})
	}
}

// timeList returns the whole seconds that a successful list takes.
func timeList(t *testing.T, c *client.Client) int {
	t.Helper()
	began := time.Now()
	for _, err := range c.Groups(t.Context(), "") {
		if err != nil {
			t.Error(err)
		}
	}
	return int(time.Since(began).Seconds())
}

func TestDownloadIsLeftOnlyIfItCannotFinish(t *testing.T) {
	const megabits, fast, slow = 7, 1000 * megabit, 12_000
	for name, test := range map[string]struct {
		firstBytes        int64
		first, rest       int // bytes per second
		seconds, requests int
	}{
		"just in time":             {0, fast, 90_000, 9, 1},
		"a link that is shared":    {2 * megabit, megabit / 2, megabit, 9, 1},
		"a pause":                  {1000, 600, megabit, 8, 1},
		"too slow":                 {0, fast, megabit / 2, 8, 2},
		"a slow node":              {0, fast, slow, 4, 2},
		"a node that becomes slow": {2 * megabit, fast, slow, 7, 2},
	} {
		for _, compressed := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &script{steps: []http.HandlerFunc{listOfMegabits(megabits), listOfMegabits(megabits)}}
				firstIsSlow := roundTripper(func(r *http.Request) (*http.Response, error) {
					response, err := s.RoundTrip(r)
					if err != nil || len(s.requests()) > 1 {
						return response, err
					}
					first := slowBody{response.Body, r.Context(), slowLink{s, test.first}}
					rest := slowBody{response.Body, r.Context(), slowLink{s, test.rest}}
					response.Body = io.NopCloser(io.MultiReader(io.LimitReader(first, test.firstBytes), rest))
					if compressed {
						response.Header.Set("X-Tally-Length", strconv.Itoa(megabits*megabit))
					} else {
						response.ContentLength = megabits * megabit
					}
					return response, nil
				})
				seconds := timeList(t, dialTwo(t, standard(firstIsSlow)))
				if seconds != test.seconds || len(s.requests()) != test.requests {
					t.Errorf("%s: the list took %d s and %d requests", name, seconds, len(s.requests()))
				}
			})
		}
	}
}

func TestReadOfFrozenNodesIsNotReportedAsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frozen := roundTripper(func(r *http.Request) (*http.Response, error) {
			if wait, err := time.ParseDuration(r.Header.Get("X-Tally-Timeout")); err != nil || wait > client.DefaultAttemptTimeout {
				t.Errorf("the node may wait for %v: %v", wait, err)
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		_, err := dialTwo(t, standard(frozen)).Get(t.Context(), "room")
		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}

func TestHTTPClientTimeoutEndsADownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := slowLink{&script{steps: []http.HandlerFunc{listOfMegabits(6), listOfMegabits(0)}}, megabit}
		limited := &http.Client{Transport: standard(link), Timeout: 4 * time.Second}
		c, err := client.New([]string{"a:1", "b:1"}, client.WithoutDiscovery(), client.WithHTTPClient(limited))
		must(err)
		defer func() { must(c.Close()) }()
		began := time.Now()
		for _, err := range c.Groups(t.Context(), "") {
			must(err)
		}
		if took := time.Since(began); took/time.Second != 4 {
			t.Errorf("the second node answered after %v, want 4s", took)
		}
	})
}

func TestTimeoutDoesNotEndTheDownloadOfAWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []http.HandlerFunc{polled(5), listOfMegabits(12), listOfMegabits(0)}}
		for _, err := range dialTwo(t, standard(slowLink{s, megabit})).WatchPrefix(t.Context(), "") {
			must(err)
			break
		}
		if got := len(s.requests()); got != len(s.steps) {
			t.Errorf("%d requests", got)
		}
	})
}

func TestLargeUploadGetsMoreTimeForItsRetry(t *testing.T) {
	operation := counter.Operation{Kind: counter.Set, Group: "room", Counters: []counter.Counter{{Key: strings.Repeat("k", 100)}}}
	for name, test := range map[string]struct {
		steps     []http.HandlerFunc
		perSecond int
		options   []client.Option
		seconds   time.Duration // at most
		want      error
	}{
		"a shared link":       {nil, megabit / 4, nil, 8, counter.OutOfBounds},
		"a frozen node":       {[]http.HandlerFunc{hang}, 100 * megabit, nil, 3, counter.OutOfBounds},
		"an explicit timeout": {nil, megabit / 4, []client.Option{client.WithAttemptTimeout(3 * time.Second)}, 30, counter.OutcomeUnknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &script{steps: append(test.steps, refuse(counter.OutOfBounds, map[string]any{"revision": 7}))}
			c, began := dialTwo(t, slowLink{s, test.perSecond}, append(within(30*time.Second), test.options...)...), time.Now()
			_, err := c.Batch(t.Context(), slices.Repeat([]counter.Operation{operation}, 1000))
			if took := time.Since(began); !errors.Is(err, test.want) || took/time.Second > test.seconds {
				t.Errorf("%s: got %v after %v", name, err, took)
			}
		})
	}
}

func TestDistantFeedCarries4000ChangesPerSecond(t *testing.T) {
	const batches, size = 80, 100
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		near := dialCluster(t, c, "near")
		operation := counter.Operation{Kind: counter.Increase, Group: "room", Counters: []counter.Counter{{Key: "likes", Value: 1}}}
		for range batches {
			_, err := near.Batch(t.Context(), slices.Repeat([]counter.Operation{operation}, size))
			must(err)
		}
		c.Network().Delay("far", "n1", 200*time.Millisecond)
		began, seen := time.Now(), int64(0)
		for page, err := range dialCluster(t, c, "far").Changes(t.Context(), "", client.After(0)) {
			must(err)
			count := len(page.Events)
			if count > 600 || count%size != 0 || page.Events[0].Value != seen+1 {
				t.Fatalf("after %d events, a page has %d, from %+v on", seen, count, page.Events[0])
			}
			seen += int64(count)
			if seen == batches*size {
				break
			}
			if last := page.Events[count-1]; page.Cursor != last.Cursor {
				t.Errorf("a page has the cursor %s, and ends with %s", page.Cursor, last.Cursor)
			}
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("%d changes took %v", seen, took)
		}
	})
}

// backlogUpTo replies to a long poll with the last events up to a revision.
func backlogUpTo(position, count int) http.HandlerFunc {
	revisions := make([]int, count)
	for i := range revisions {
		revisions[i] = position - count + 1 + i
	}
	return polled(position, revisions...)
}

func TestFeedAsksForLargePagesOnlyIfTheyFit(t *testing.T) {
	for perSecond, want := range map[int]string{
		100 * megabit: "[[] [events=4096] [] []]",
		megabit / 8:   "[[] [] [] []]",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &script{steps: []http.HandlerFunc{backlogUpTo(1000, 512), reset, backlogUpTo(2000, 511), polled(3000)}}
			_, err := pagesOf(dialTwo(t, slowLink{s, perSecond}), 3, client.After(1))
			must(err)
			var got [][]string
			for _, r := range s.requests() {
				got = append(got, r.header["Prefer"])
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%d bytes per second: got %v", perSecond, got)
			}
		})
	}
}

func TestCancelledFeedYieldsNoMorePages(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got []error
	for _, err := range dial(t, nil, serve(t, backlogUpTo(2000, 600))).Changes(ctx, "ro", client.After(1)) {
		got = append(got, err)
		cancel()
	}
	if len(got) != 2 || !errors.Is(got[1], context.Canceled) {
		t.Errorf("got %v", got)
	}
}
