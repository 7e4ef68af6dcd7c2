//go:build linux

package proc

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestViewWithTokens(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer admin" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, `{"node":"n1"}`)
	}))
	defer node.Close()
	m := &Machine{http: node.Listener.Addr().String()}
	if view, err := newClient("admin\n").view(t.Context(), m); err != nil || view.Node != "n1" {
		t.Errorf("with a token: %+v, %v", view, err)
	}
	if _, err := newClient("").view(t.Context(), m); err == nil || !strings.Contains(err.Error(), "TALLY_TOKEN") {
		t.Errorf("without a token: %v, want advice", err)
	}
}
