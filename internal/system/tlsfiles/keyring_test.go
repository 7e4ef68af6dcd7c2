package tlsfiles

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/internal/system/certs"
)

func TestHungLoadIsBrokenUntilOneSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := certs.Make(dir, []string{"n1"}, nil); err != nil {
			t.Fatal(err)
		}
		files := Files{Cert: certs.CertFile(dir, "n1"), Key: certs.KeyFile(dir, "n1")}
		k, err := Open(files, nil, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		old, release := k.Current(), make(chan struct{})
		k.check = func(*Credentials) error {
			<-release
			return nil
		}
		if err := os.Chtimes(files.Cert, time.Now(), time.Now()); err != nil {
			t.Fatal(err)
		}
		changed := k.loadChanges(t.Context())
		close(release)
		synctest.Wait()
		if changed || !k.Broken() || k.Current() != old {
			t.Error("a load that hung did not count as a failure")
		}
		if !k.loadChanges(t.Context()) || k.Broken() {
			t.Error("the next load has failed")
		}
	})
}
