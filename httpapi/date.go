package httpapi

import (
	"net/http"
	"sync/atomic"
	"time"
)

// dateCache formats the header Date once a second. net/http would do that for each response.
type dateCache struct{ last atomic.Pointer[formattedDate] }

type formattedDate struct {
	second int64
	header []string
}

// smallMapEntries is how many entries a map has before Go moves them to a table.
const smallMapEntries = 8

// addTo leaves a large header to net/http. Growing the map would cost far more than formatting a date.
func (d *dateCache) addTo(header http.Header) {
	if len(header) < smallMapEntries {
		header["Date"] = d.headerAt(time.Now())
	}
}

// headerAt returns a value that responses share, so it must not be changed.
func (d *dateCache) headerAt(now time.Time) []string {
	date := d.last.Load()
	if date == nil || date.second != now.Unix() {
		date = &formattedDate{second: now.Unix(), header: []string{now.UTC().Format(http.TimeFormat)}}
		d.last.Store(date)
	}
	return date.header
}
