package readyz_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"tally/internal/launch/readyz"
)

func TestOnlyASlowDiskIsExcused(t *testing.T) {
	const slow = "[-]disk_speed its syncs take 200ms\n"
	for checks, wantReady := range map[string]bool{
		"[+]leader n1\n" + slow:               true,
		"[-]disk the disks are full\n" + slow: false,
		"[-]disk_hang the disk of n2 hangs\n": false,
		"":                                    false, // a node hides its checks under an unknown name
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, checks+"not ready\n")
		}))
		err := readyz.Wait(t.Context(), node.Client(), node.URL, readyz.Writes, 0)
		node.Close()
		if (err == nil) != wantReady {
			t.Errorf("%q: %v", checks, err)
		}
	}
}
