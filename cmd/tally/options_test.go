package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"tally/counter"
)

// TestOptionsHaveFlags checks that the command of each kind sends each of its options.
func TestOptionsHaveFlags(t *testing.T) {
	// What follows a flag: its value, and the flags that it needs. Other flags are switches.
	rest := map[string][]string{
		"ttl": {"1h"}, "ttlIfNone": {"1h"}, "min": {"0"}, "max": {"9"}, "clamp": {"--max", "9"},
		"hold": {"h", "--ttl", "1h"}, "exclusive": {"b"}, "keep": {"highest"},
	}
	var sent atomic.Value
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			sent.Store(string(body))
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"code":"out_of_range","status":409,"definite":true,"revision":1}`)
	}))
	defer node.Close()
	capital := regexp.MustCompile(`[A-Z]`)
	for _, info := range counter.AllKinds() {
		if info.Guards || info.EndsHold { // a guard has no command, and the hold to end is an argument
			continue
		}
		command := []string{info.Word, "--endpoints", node.URL, "group", "key=1"}
		if info.Contributes {
			command = slices.Insert(command, 4, "ann")
		}
		for _, name := range info.Kind.Options() {
			flag := "--" + strings.ToLower(capital.ReplaceAllString(name, "-$0"))
			sent.Store("")
			_, output := runWith(t, "", slices.Concat(command, []string{flag}, rest[name])...)
			if !strings.Contains(sent.Load().(string), `"`+name+`":`) {
				t.Errorf("tally %s %s does not send %q: %s", info.Word, flag, name, output)
			}
		}
	}
}
