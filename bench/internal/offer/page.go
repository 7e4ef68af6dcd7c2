package offer

import "fmt"

const (
	// Origin is the site of a room's pages. It is not that of the nodes, so requests need a preflight.
	Origin = "https://www.example.org"

	// BrowserHeaders are the header lines that Chromium adds to requests and to a socket's handshake.
	BrowserHeaders = "Origin: " + Origin + "\r\n" +
		"User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36\r\n" +
		"Accept-Encoding: gzip, deflate, br, zstd\r\n" +
		"Accept-Language: en-US,en;q=0.9\r\n"

	// TapTimeout is the X-Tally-Timeout that the JavaScript client sends by default.
	TapTimeout = "4500ms"
)

// TapOf returns the POST request that the JavaScript client makes of a Like or a Contribute.
func TapOf(action Action, viewer int) (path, body string) {
	if action == Contribute {
		const batch = `{"operations":[{"op":"increase-contribution","group":%q,"user":%q,"counters":{"likes":"1"}}]}`
		return "/v1/batch?int64=string", fmt.Sprintf(batch, Room, UserOf(viewer))
	}
	return "/v1/groups/" + Room + "/increase?int64=string", `{"counters":{"likes":"1"}}`
}
