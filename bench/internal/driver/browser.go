package main

import (
	"fmt"

	"tally/bench/internal/offer"
)

// fetchHeaders are the header lines that Chromium adds to a fetch and to its preflight.
const fetchHeaders = "Host: localhost\r\n" +
	"Connection: keep-alive\r\n" +
	"Accept: */*\r\n" +
	"Referer: " + offer.Origin + "/\r\n" +
	"Sec-Fetch-Dest: empty\r\n" +
	"Sec-Fetch-Mode: cors\r\n" +
	"Sec-Fetch-Site: same-site\r\n" +
	offer.BrowserHeaders

const preflightFormat = "OPTIONS %s HTTP/1.1\r\n" + fetchHeaders +
	"Access-Control-Request-Method: POST\r\n" +
	"Access-Control-Request-Headers: authorization,content-type,idempotency-key,x-tally-timeout\r\n\r\n"

const tapFormat = "POST %s HTTP/1.1\r\n" + fetchHeaders +
	"sec-ch-ua: \"Chromium\";v=\"140\", \"Not=A?Brand\";v=\"24\"\r\n" +
	"sec-ch-ua-mobile: ?0\r\n" +
	"sec-ch-ua-platform: \"Linux\"\r\n" +
	"Authorization: Bearer %s\r\n" +
	"X-Tally-Timeout: " + offer.TapTimeout + "\r\n" +
	"Content-Type: application/json\r\n" +
	"Content-Length: %d\r\n\r\n%s"

// browserProtocol returns the taps of a page.
func browserProtocol(action offer.Action, viewer int, token string) protocol {
	path, body := offer.TapOf(action, viewer)
	p := newProtocol(offer.Like, token)
	p.preflight = fmt.Appendf(nil, preflightFormat, path)
	p.request = fmt.Appendf(nil, tapFormat, path, token, len(body), body)
	return p
}
