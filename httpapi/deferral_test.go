package httpapi_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/httpapi"
	"tally/identity"
	"tally/internal/admission"
	"tally/internal/testkit/admissiontest"
)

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
	a := newAPI(t, admittedBy(t, controller), usersByHeader)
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
	if before != nil {
		before(controller)
	}
	holdReads(controller, &polls)
	return exchange
}

func TestOnlyTheConnectionOfOneUserIsDeferred(t *testing.T) {
	for name, test := range map[string]struct {
		earlier    []string
		isDeferred bool
	}{
		"new":           {nil, false},
		"one user":      {[]string{readOfAnn, readOfAnn}, true},
		"static file":   {[]string{"GET /openapi.yaml" + httpHead, readOfAnn}, true},
		"long timeout":  {[]string{readOfAnn + "X-Tally-Timeout: 3s\r\n"}, true},
		"short timeout": {[]string{readOfAnn + "X-Tally-Timeout: 2999ms\r\n", readOfAnn}, false},
		"not read":      {[]string{readOfAnn + "X-Tally-Timeout: soon\r\n"}, false},
		"two users":     {[]string{readOfService + "User: bob\r\n", readOfAnn, readOfAnn}, false},
		"service":       {[]string{readOfService, readOfAnn}, false},
		"probe":         {[]string{"GET /readyz" + httpHead, readOfAnn}, false},
		"proxy":         {[]string{readOfAnn + "X-Forwarded-For: 203.0.113.1\r\n"}, false},
		"other proxy":   {[]string{readOfAnn + "X-Real-IP: 203.0.113.1\r\n"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				exchange := heldConnection(t, test.earlier, nil)
				last := exchange(readOfAnn + "X-Tally-Timeout: 1s\r\n") // only a deferral uses up this time
				if test.isDeferred {
					last.isOverloaded()
				} else if last.status != http.StatusOK {
					t.Errorf("got %d: %s", last.status, last.body)
				}
			})
		})
	}
}

func TestDeferredChangeCountsOnlyIfItSucceeds(t *testing.T) {
	const likeOfAnn = "POST /v1/groups/g/counters/likes/increase" + httpHead + "User: ann\r\n"
	for _, test := range []struct {
		timeout string
		status  int
		want    string
	}{
		{"1200ms", http.StatusServiceUnavailable, `"likes":1}`},
		{"5s", http.StatusOK, `"likes":2}`},
	} {
		synctest.Test(t, func(t *testing.T) {
			exchange := heldConnection(t, []string{likeOfAnn}, nil)
			like := exchange(likeOfAnn + "X-Tally-Timeout: " + test.timeout + "\r\n")
			read := exchange(readOfService)
			if like.status != test.status || !strings.Contains(read.body, test.want) {
				t.Errorf("%+v: got %s, and then %s", test, like.body, read.body)
			}
		})
	}
}

func TestDeferredServiceOrProbeIsNotRefused(t *testing.T) {
	for _, request := range []string{readOfService, "GET /livez" + httpHead} {
		synctest.Test(t, func(t *testing.T) {
			exchange := heldConnection(t, []string{readOfAnn}, nil)
			if last := exchange(request + "X-Tally-Timeout: 1s\r\n"); last.status != http.StatusOK {
				t.Errorf("got %d: %s", last.status, last.body)
			}
		})
	}
}

func TestDeferredRequestIsRefusedWithinItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exchange := heldConnection(t, []string{readOfAnn}, func(c *admission.Controller) {
			t.Cleanup(admissiontest.TakePlacesOf(c, admission.Users))
		})
		started := time.Now()
		exchange(readOfAnn + "X-Tally-Timeout: 1600ms\r\n").isOverloaded()
		if took := time.Since(started); took != 1600*time.Millisecond {
			t.Errorf("refused after %v", took)
		}
	})
}
