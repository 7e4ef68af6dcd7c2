package nodeconfig

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDefaultsAreDocumented(t *testing.T) {
	if got, err := Parse([]string{"--config", "../../../docs/tally.yaml"}); err != nil || got != Default() {
		t.Errorf("the manual has %+v (%v), want %+v", got, err, Default())
	}
}

func TestFlagsOverrideTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tally.yaml")
	if err := os.WriteFile(file, []byte("user-mutations-max: 30\nuser-calls-window: 2s\nlog-level: debug\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := Default()
	want.UserMutationsMax, want.UserCallsWindow, want.RequestTimeout = 40, 2*time.Second, time.Second
	got, err := Parse([]string{"--log-store", "boltdb", "--insecure", "--user-mutations-max", "40", "--request-timeout=1s", "--config", file})
	if err != nil || got != want {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}
