package httpapi_test

import (
	"bufio"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/overload/admission"
	"tally/internal/testkit/admissiontest"
	"tally/internal/testkit/metrictest"
)

func admittedBy(controller *admission.Controller) service.Config {
	return service.Config{Admission: controller, RequestTimeout: time.Second}
}

// sendHead opens a connection, and sends a request without its body.
func (p port) sendHead(line string, headers ...string) *bufio.Reader {
	conn, err := p.dial()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = conn.Close() })
	lines := append([]string{line + " HTTP/1.1", "Host: h"}, headers...)
	if _, err := io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n\r\n"); err != nil {
		p.t.Fatal(err)
	}
	return bufio.NewReader(conn)
}

func receiveReply(t *testing.T, conn *bufio.Reader) reply {
	t.Helper()
	response, err := http.ReadResponse(conn, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply{t, response.StatusCode, response.Header, string(body)}
}

func (r reply) isOverloaded() {
	r.t.Helper()
	r.problem(counter.Overloaded)
	seconds, _ := strconv.Atoi(r.header.Get("Retry-After"))
	if seconds < 1 || seconds > 10 || !strings.Contains(r.body, `"definite":true`) {
		r.t.Errorf("got Retry-After %d and %s", seconds, r.body)
	}
}

// A proxy checks a node on a new connection, from the address of its crowd.
func TestProbeOnANewConnectionHasItsOwnQueue(t *testing.T) {
	for _, test := range []struct {
		earlier []string
		request string
		turns   float64
	}{
		{nil, "GET /readyz", 1},
		{nil, "GET /readyz/writes", 1},
		{nil, "GET /livez", 1},
		{nil, "GET /metrics", 1},
		{nil, "GET /v1/groups/readyz/counters", 0},
		{[]string{readOfAnn}, "GET /readyz", 0}, // later bytes could be part of a body
	} {
		synctest.Test(t, func(t *testing.T) {
			registry := prometheus.NewRegistry()
			exchange := heldConnection(t, test.earlier, func(c *admission.Controller) {
				if err := c.Metrics.Register(registry); err != nil {
					t.Fatal(err)
				}
			})
			exchange(test.request + httpHead).ok()
			if got := metrictest.Value(t, registry, "tally_admission_wait_seconds", "read_probe"); got != test.turns {
				t.Errorf("%+v: got %v turns", test, got)
			}
		})
	}
}

func TestOverloadChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := admission.New(admission.Config{})
		a := newAPIWith(t, admittedBy(controller))
		release := admissiontest.TakePlaces(controller)
		a.do("POST", "/v1/groups/g/counters/n/increase", "").isOverloaded()
		results := a.do("POST", "/v1/bulk", bulkOf(distinctChanges(3)...)).bulk()
		if codes := codesOf(results); codes[counter.Overloaded] != 3 || !results[0].Busy {
			t.Errorf("the changes of a bulk request got %+v", results)
		}
		release()
		synctest.Wait()
		a.do("POST", "/v1/groups/g/counters/n/increase", "").has(http.StatusOK, 1)
		wantMetric(a, "tally_admission_places_held", 0)
	})
}

func TestWaitingForAClientHoldsNoPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPIWith(t, admittedBy(admission.New(admission.Config{})))
		p := pipePort(t, a.handler, 0)
		const increase = "/v1/groups/g/counters/n/increase"
		p.sendHead("POST "+increase, "Content-Type: application/json", "Content-Length: 8")
		p.sendHead("POST " + increase) // its response is never read
		synctest.Wait()
		a.do("POST", increase, "").has(http.StatusOK, 2)
		revision := strconv.FormatUint(a.backend.machine.AppliedIndex(), 10)
		p.sendHead("GET /v1/groups/g/watch?after=" + revision)
		p.sendHead("GET /v1/groups/g/watch", "Accept: text/event-stream")
		synctest.Wait()
		wantMetric(a, `tally_http_watches_open{form="poll"}`, 1)
		wantMetric(a, `tally_http_watches_open{form="stream"}`, 1)
		wantMetric(a, "tally_admission_places_held", 0)
	})
}

func TestBusyNodeReportsItsDelayToServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := admission.New(admission.Config{})
		a := newAPIWith(t, admittedBy(controller))
		const increase = "/v1/groups/g/counters/n/increase"
		wantDelay := func(got reply, want string) {
			t.Helper()
			if delay := got.header.Get("X-Tally-Delay"); delay != want {
				t.Errorf("got the delay %q, want %q", delay, want)
			}
		}
		wantDelay(a.do("POST", increase, ""), "")
		release := admissiontest.TakePlaces(controller)
		wantDelay(a.do("POST", increase, "", "X-Tally-Timeout", "300ms"), "300ms")
		wantDelay(a.do("POST", increase, "", "X-Tally-Timeout", "30ms"), "30ms")
		wantDelay(a.do("GET", "/v1/groups/g/counters?consistency=stale", ""), "") // too short
		wantDelay(a.do("POST", increase, "", "X-Tally-User", "viewer"), "")
		wantDelay(a.do("GET", "/readyz", ""), "")
		release()
		time.Sleep(time.Second)
		wantDelay(a.do("POST", increase, ""), "")
	})
}

// slowPolls is a scheduler whose polls take a given time.
type slowPolls struct{ took atomic.Int64 }

func (s *slowPolls) Poll()   { time.Sleep(time.Duration(s.took.Load())) }
func (s *slowPolls) Settle() {}

func TestDelayIncludesTheWaitToBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls slowPolls
		controller := admission.New(admission.Config{Scheduler: &polls})
		a := newAPIWith(t, admittedBy(controller))
		p := pipePortOf(t, httpapi.ServerConfig{Handler: a.handler, Admission: controller})
		admissiontest.TakePlaces(controller)() // the node counts as busy for a second
		polls.took.Store(int64(400 * time.Millisecond))
		for range 2 { // the first turn starts a poll, and the second finds it late
			time.Sleep(100 * time.Millisecond)
			controller.Turn(admission.Services)
		}
		wantDelay := func(conn *bufio.Reader, want string) {
			t.Helper()
			if delay := receiveReply(t, conn).header.Get("X-Tally-Delay"); delay != want {
				t.Errorf("got the delay %q, want %q", delay, want)
			}
		}
		first := p.sendHead("POST /v1/groups/g/counters/n/increase")
		second := p.sendHead("GET /nothing HTTP/1.1\r\nHost: h\r\n\r\nPOST /v1/groups/g/counters/n/increase")
		polls.took.Store(0)
		wantDelay(first, "300ms")
		wantDelay(second, "")
		wantDelay(second, "") // the wait has counted for the refused request
		controller.Close()
	})
}

// usersByHeader makes the header User stand for a user's token. Other callers are services.
func usersByHeader(c *httpapi.Config) {
	c.Authenticate = func(header http.Header) (identity.Principal, error) {
		if user := header.Get("User"); user != "" {
			return identity.Principal{User: user, Role: identity.RoleUser}, nil
		}
		return identity.Principal{Role: identity.RoleService}, nil
	}
}

// holdReads makes all that arrives in the next second wait until its end.
func holdReads(controller *admission.Controller, polls *slowPolls) {
	const step = 100 * time.Millisecond
	time.Sleep(step)
	polls.took.Store(int64(step + time.Second))
	for range 10 { // enough to start a poll
		controller.Turn(admission.Services)
	}
	time.Sleep(step)
	controller.Turn(admission.Services) // finds it late
	polls.took.Store(0)
}

const (
	httpHead      = " HTTP/1.1\r\nHost: h\r\n"
	readOfService = "GET /v1/groups/g/counters" + httpHead
	readOfAnn     = readOfService + "User: ann\r\n"
)

// heldConnection sends earlier requests on one connection. Its next request will be read a second late.
func heldConnection(t *testing.T, earlier []string, before func(*admission.Controller)) (exchange func(string) reply) {
	var polls slowPolls
	controller := admission.New(admission.Config{Scheduler: &polls})
	t.Cleanup(controller.Close)
	a := newAPIWith(t, admittedBy(controller), usersByHeader)
	conn, err := pipePortOf(t, httpapi.ServerConfig{Handler: a.handler, Admission: controller}).dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	replies := bufio.NewReader(conn)
	exchange = func(request string) reply {
		send(t, conn, request+"\r\n")
		return receiveReply(t, replies)
	}
	for _, request := range earlier {
		exchange(request)
	}
	before(controller)
	holdReads(controller, &polls)
	return exchange
}
