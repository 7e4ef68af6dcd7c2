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
	missing    int64               // bytes; negative if the length is unknown
	deadline   time.Time           // zero for none
	progressed func(end time.Time) // gets the expected end

	since time.Time // of the last report
	bytes int       // since then
}

func newDownload(response *http.Response, deadline time.Time, progressed func(time.Time)) *download {
	return &download{
		body: response.Body, missing: response.ContentLength,
		deadline: deadline, progressed: progressed, since: time.Now(),
	}
}

func (d *download) Read(into []byte) (int, error) {
	n, err := d.body.Read(into)
	d.bytes += n
	d.missing -= int64(n)
	if d.bytes < progressBytes {
		return n, err
	}
	if end := d.expectedEnd(); d.deadline.IsZero() || !end.After(d.deadline) {
		d.since, d.bytes = time.Now(), 0
		d.progressed(end)
	}
	return n, err
}

// expectedEnd returns when the rest arrives at the speed since the last report, or now if its length
// is unknown. The average speed would hide for too long that a node has become slow.
func (d *download) expectedEnd() time.Time {
	perByte := time.Since(d.since) / time.Duration(d.bytes)
	return time.Now().Add(time.Duration(max(d.missing, 0)) * perByte)
}
