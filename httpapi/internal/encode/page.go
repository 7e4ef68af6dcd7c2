// Package encode writes the JSON and the headers of HTTP replies, except for those that package
// opjson has.
package encode

import (
	"encoding/base64"

	"tally/internal/encoding/opjson"
)

// AppendNext appends "next" with the cursor of the next page, if there is more. The cursor is in
// base64, so that clients treat it as opaque.
func AppendNext(out []byte, more bool, cursor string) []byte {
	if !more {
		return out
	}
	return opjson.AppendStringField(out, "next", base64.RawURLEncoding.EncodeToString([]byte(cursor)))
}
