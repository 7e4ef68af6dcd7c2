package client

import (
	"io"
	"net/http"
	"strconv"
	"time"
)

const (
	// progressBytes of a response restart the time of its attempt. A mere trickle does not.
	progressBytes = 16 << 10
	// speedupMax is how much faster a download may still become, as when a pause or other downloads
	// on its link end. sdk/js/src/transport/download.js has the same rule.
	speedupMax = 3
)

// progress says how far a download is.
type progress struct {
	began    time.Time
	received int64
	length   int64 // not positive if it is unknown
}

// neededSeconds returns the time for the rest at the average speed, or 0 if the length is unknown.
func (p progress) neededSeconds() float64 {
	missing := max(p.length-p.received, 0)
	return time.Since(p.began).Seconds() * float64(missing) / float64(p.received)
}

// isHopeless reports whether the download will miss the deadline, even if it becomes faster.
func (p progress) isHopeless(deadline time.Time) bool {
	return p.neededSeconds() > speedupMax*time.Until(deadline).Seconds()
}

// A download is the body of a response that reports its progress.
type download struct {
	body       io.Reader
	progress   progress
	reported   int64                // bytes at the last report
	progressed func(progress) error // an error ends the download
}

func newDownload(response *http.Response, progressed func(progress) error) *download {
	length := response.ContentLength
	if length <= 0 { // a proxy that compresses has removed it
		length, _ = strconv.ParseInt(response.Header.Get("X-Tally-Length"), 10, 64)
	}
	return &download{body: response.Body, progress: progress{began: time.Now(), length: length}, progressed: progressed}
}

func (d *download) Read(into []byte) (int, error) {
	n, err := d.body.Read(into)
	d.progress.received += int64(n)
	if err != nil || d.progress.received-d.reported < progressBytes {
		return n, err
	}
	d.reported = d.progress.received
	return n, d.progressed(d.progress)
}
