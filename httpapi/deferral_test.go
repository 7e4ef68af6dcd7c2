package httpapi_test

import (
	"bufio"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"tally/httpapi"
	"tally/identity"
	"tally/internal/admission"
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

func TestOnlyTheConnectionOfOneUserIsDeferred(t *testing.T) {
	const (
		head = " HTTP/1.1\r\nHost: h\r\n"
		read = "GET /v1/groups/g/counters" + head
		ann  = read + "User: ann\r\n"
	)
	for name, test := range map[string]struct {
		earlier    []string
		isDeferred bool
	}{
		"new":           {nil, false},
		"one user":      {[]string{ann, ann}, true},
		"static file":   {[]string{"GET /openapi.yaml" + head, ann}, true},
		"long timeout":  {[]string{ann + "X-Tally-Timeout: 3s\r\n"}, true},
		"short timeout": {[]string{ann, ann + "X-Tally-Timeout: 2999ms\r\n"}, false},
		"two users":     {[]string{read + "User: bob\r\n", ann, ann}, false},
		"service":       {[]string{read, ann}, false},
		"probe":         {[]string{"GET /readyz" + head, ann}, false},
		"proxy":         {[]string{ann + "X-Forwarded-For: 203.0.113.1\r\n"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var polls slowPolls
				controller := admission.New(admission.Config{Scheduler: &polls})
				defer controller.Close()
				a := newAPI(t, admittedBy(t, controller), usersByHeader)
				conn, err := pipePortOf(t, httpapi.ServerConfig{Handler: a.handler, Admission: controller}).dial()
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				replies := bufio.NewReader(conn)
				for _, request := range test.earlier {
					send(t, conn, request+"\r\n")
					receiveReply(t, replies)
				}
				holdReads(controller, &polls)
				send(t, conn, read+"X-Tally-Timeout: 1s\r\n\r\n") // only a deferral uses up this time
				last := receiveReply(t, replies)
				if test.isDeferred {
					last.isOverloaded()
				} else if last.status != http.StatusOK {
					t.Errorf("got %d: %s", last.status, last.body)
				}
			})
		})
	}
}
