package httpapi_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestDateIsCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pipePort(t, newAPI(t).handler, 0)
		for range 4 {
			got := receiveReply(t, p.sendHead("GET /livez")).header["Date"]
			if want := time.Now().UTC().Format(http.TimeFormat); len(got) != 1 || got[0] != want {
				t.Errorf("got %q, want %q", got, want)
			}
			time.Sleep(time.Second / 2)
		}
	})
}
