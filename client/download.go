package client

import (
	"io"
	"net/http"
	"time"
)

// progressBytes of a response can restart the time of its attempt. A mere trickle does not.
const progressBytes = 16 << 10

// A download is the body of a response. It reports progress as long as it can arrive in time.
// sdk/js/src/transport/download.js has the same rule.
type download struct {
	body       io.Reader
	missing    int64     // bytes; negative if the length is unknown
	deadline   time.Time // zero for none
	progressed func()

	since time.Time // of the last report
	bytes int       // since then
}

func newDownload(response *http.Response, deadline time.Time, progressed func()) *download {
	return &download{
		body: response.Body, missing: response.ContentLength,
		deadline: deadline, progressed: progressed, since: time.Now(),
	}
}

func (d *download) Read(into []byte) (int, error) {
	n, err := d.body.Read(into)
	d.bytes += n
	d.missing -= int64(n)
	if d.bytes >= progressBytes && d.canFinish() {
		d.since, d.bytes = time.Now(), 0
		d.progressed()
	}
	return n, err
}

// canFinish reports whether the rest arrives by the deadline, at the speed since the last report.
// The average speed would hide for too long that a node has become slow.
func (d *download) canFinish() bool {
	if d.deadline.IsZero() || d.missing <= 0 {
		return true
	}
	secondsPerByte := time.Since(d.since).Seconds() / float64(d.bytes)
	return float64(d.missing)*secondsPerByte <= time.Until(d.deadline).Seconds()
}
