package redisapi_test

import (
	"testing"
	"time"

	"tally/internal/admission"
	"tally/internal/backend"
	"tally/internal/testkit/admissiontest"
	"tally/redisapi"
	"tally/service"
)

func startAdmitted(t *testing.T, controller *admission.Controller, timeout time.Duration) (addr string) {
	addr, _ = start(t, newMemory(), func(c *redisapi.Config) {
		c.Service = service.New(service.Config{
			Node:      backend.Adapt(backend.Released{Backend: c.Backend, Logger: c.Logger}),
			Admission: controller, RequestTimeout: timeout,
			Refuse: service.RefuseGroups(nil), Logger: c.Logger,
		})
	})
	return addr
}

func TestConnectionWithoutMemory(t *testing.T) {
	controller, fillMemory := admissiontest.WithMemory()
	addr := startAdmitted(t, controller, time.Minute)
	older := dial(t, addr)
	older.expect("INCR n", "1")
	fillMemory(true)
	newer := dial(t, addr)
	newer.expect("INCR n\nINCR n", "...TRYAGAIN...no memory... | ...TRYAGAIN...")
	newer.check(newer.reply(), "closed")
	older.expect("INCR n", "2")
}

func TestOverloadChangesNothing(t *testing.T) {
	controller := admission.New(admission.Config{})
	addr := startAdmitted(t, controller, 20*time.Millisecond)
	release := admissiontest.TakePlaces(controller)
	for _, commands := range []string{"INCR n", "INCR n\nINCR n", "MULTI\nINCR n\nEXEC"} {
		dial(t, addr).expect(commands, "...TRYAGAIN...more requests...")
	}
	release()
	dial(t, addr).expect("INCR n", "1")
}
