package encode

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"

	"tally/internal/encoding/opjson"
)

const credentialsHashBytes = 16

// WithCredentialsHash adds the member credentialsHash to a problem of AppendProblem. A client learns
// from it whether a program's transport has replaced its headers. If not, it may combine the call
// with others to stay within the rate limit.
func WithCredentialsHash(problem []byte, authorization, user string) []byte {
	sum := sha256.Sum256([]byte(authorization + "\n" + user))
	problem = bytes.TrimSuffix(problem, []byte("}\n"))
	problem = opjson.AppendStringField(problem, "credentialsHash", hex.EncodeToString(sum[:credentialsHashBytes]))
	return append(problem, "}\n"...)
}
