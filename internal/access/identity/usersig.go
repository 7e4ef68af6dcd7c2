package identity

import (
	"bytes"
	"compress/zlib"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
)

const (
	// UserSigBytesMax is the longest UserSig that is accepted.
	UserSigBytesMax = 4 << 10
	// userSigDocumentBytesMax is the largest decompressed UserSig. A valid one has a few hundred
	// bytes, but 4 KiB could decompress to 4 MB.
	userSigDocumentBytesMax = 8 << 10
	// DefaultUserSigAdmin is the built-in administrator of every Tencent Cloud Chat application.
	DefaultUserSigAdmin = "administrator"
)

// UserSigConfig configures a UserSigVerifier.
type UserSigConfig struct {
	// Key is the secret of the application, an HS256 key.
	Key Key
	// AppID is the application's SDKAppID.
	AppID uint64
	// Admins are the users that may call the server API; at least one. A valid signature is not
	// enough, because end users have signatures with the same key.
	Admins []string
	// Revoked applies to UserSigs as to tokens.
	Revoked Revocations
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// UserSigVerifier authenticates callers of the original's server API by the UserSig in the query.
// The original's public libraries call this format TLSSigAPIv2. It is safe for concurrent use.
//
// A UserSig is a JSON object, compressed with zlib (RFC 1950) and encoded in base64, with '*', '-'
// and '_' instead of '+', '/' and '=':
//
//	TLS.ver         "2.0"
//	TLS.identifier  the user
//	TLS.sdkappid    the application
//	TLS.time        when it was created, in Unix seconds
//	TLS.expire      for how many seconds it is valid
//	TLS.userbuf     base64, optional: data for other products
//	TLS.sig         HMAC-SHA256 of the result of signedText, in base64
type UserSigVerifier struct {
	config UserSigConfig
}

// NewUserSigVerifier returns a verifier or an error if the configuration is invalid.
func NewUserSigVerifier(config UserSigConfig) (*UserSigVerifier, error) {
	switch {
	case config.Key.material == nil || config.Key.method != jwt.SigningMethodHS256:
		return nil, errors.New("identity: verifying a UserSig needs a secret")
	case config.AppID == 0:
		return nil, errors.New("identity: verifying a UserSig needs the SDKAppID")
	case len(config.Admins) == 0 || slices.Contains(config.Admins, ""):
		return nil, errors.New("identity: verifying a UserSig needs the names of the administrators")
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	return &UserSigVerifier{config: config}, nil
}

// GoString is String, so that %#v does not print the secret.
func (v *UserSigVerifier) GoString() string { return v.String() }

// String returns the SDKAppID.
func (v *UserSigVerifier) String() string {
	return fmt.Sprintf("UserSig of SDKAppID %d", v.config.AppID)
}

// Authenticate identifies the caller from the query parameters sdkappid, identifier and usersig.
// The caller has RoleService. Errors are *counter.Error: counter.Unauthenticated with the name of
// the invalid parameter, or counter.Forbidden for a user who is not an administrator.
func (v *UserSigVerifier) Authenticate(query url.Values) (Principal, error) {
	for _, name := range []string{"sdkappid", "identifier", "usersig"} {
		if given := query[name]; len(given) != 1 || given[0] == "" {
			return Principal{}, refuse("send %s once in the query", name).WithParam(name)
		}
	}
	if query.Get("sdkappid") != strconv.FormatUint(v.config.AppID, 10) {
		return Principal{}, refuse("this sdkappid is not served here").WithParam("sdkappid")
	}
	document, err := v.verify(query.Get("usersig"))
	if err != nil {
		return Principal{}, err
	}
	user := query.Get("identifier")
	if document.Identifier != user {
		return Principal{}, refuse("the usersig belongs to another identifier").WithParam("identifier")
	}
	if !slices.Contains(v.config.Admins, user) {
		return Principal{}, counter.Errorf(counter.Forbidden, "only administrators of the application may call this; use the UserSig of an administrator").WithParam("identifier")
	}
	return Principal{User: user, Role: RoleService, Expires: document.expires()}, nil
}

// verify returns the contents of a UserSig if it is valid now.
func (v *UserSigVerifier) verify(signature string) (*userSig, *counter.Error) {
	document, err := decodeUserSig(signature)
	if err != nil {
		return nil, refuse("the usersig cannot be decoded; create a new one").WithParam("usersig")
	}
	if !slices.ContainsFunc(v.config.Key.verifiers(), func(secret jwt.VerificationKey) bool { return document.isSigned(secret.([]byte)) }) {
		return nil, refuse("the usersig is signed with another key; create a new one with the key of this cluster").WithParam("usersig")
	}
	if err := document.check(v.config.AppID, v.config.Now()); err != nil {
		return nil, err
	}
	if err := v.config.Revoked.check(document.Identifier, time.Unix(document.Time, 0)); err != nil {
		return nil, err.WithParam("usersig")
	}
	return document, nil
}

// userSig is the JSON object in a UserSig.
type userSig struct {
	Version    string  `json:"TLS.ver"`
	Identifier string  `json:"TLS.identifier"`
	AppID      uint64  `json:"TLS.sdkappid"`
	Time       int64   `json:"TLS.time"`
	Expire     int64   `json:"TLS.expire"`
	UserBuf    *string `json:"TLS.userbuf"`
	Sig        string  `json:"TLS.sig"`
}

// decodeUserSig decodes a UserSig. Do not trust its contents before calling isSigned.
func decodeUserSig(text string) (*userSig, error) {
	if len(text) > UserSigBytesMax {
		return nil, errors.New("too long")
	}
	compressed, err := userSigEncoding().DecodeString(text)
	if err != nil {
		return nil, err
	}
	reader, err := zlib.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(reader, userSigDocumentBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > userSigDocumentBytesMax:
		return nil, errors.New("too long after decompression")
	}
	document := new(userSig)
	return document, jsonv2.Unmarshal(data, document)
}

func userSigEncoding() *base64.Encoding {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789*-"
	return base64.NewEncoding(alphabet).WithPadding('_').Strict()
}

// signedText returns the text that is signed.
func (d *userSig) signedText() []byte {
	text := fmt.Appendf(nil, "TLS.identifier:%s\nTLS.sdkappid:%d\nTLS.time:%d\nTLS.expire:%d\n", d.Identifier, d.AppID, d.Time, d.Expire)
	if d.UserBuf != nil {
		text = fmt.Appendf(text, "TLS.userbuf:%s\n", *d.UserBuf)
	}
	return text
}

// isSigned reports whether the signature was made with the secret. It takes constant time.
func (d *userSig) isSigned(secret []byte) bool {
	mac := hmac.New(sha256.New, secret)
	mac.Write(d.signedText()) // never fails
	return hmac.Equal([]byte(d.Sig), []byte(base64.StdEncoding.EncodeToString(mac.Sum(nil))))
}

// check compares a signed document with the application and the time.
func (d *userSig) check(appID uint64, now time.Time) *counter.Error {
	const secondsMax = 1 << 40 // later than any real date, and the sum of two does not overflow
	if d.Version != "2.0" || d.Time < 0 || d.Time > secondsMax || d.Expire <= 0 || d.Expire > secondsMax {
		return refuse("the usersig has another version or invalid times; create a new one").WithParam("usersig")
	}
	// With newlines in names, two documents could have the same signed text.
	if err := counter.CheckUser(d.Identifier); err != nil {
		return refuse("the identifier: %s", err.Detail).WithParam("identifier")
	}
	// The same holds for field names in the userbuf. Base64 has no colons.
	if d.UserBuf != nil && strings.Contains(*d.UserBuf, ":") {
		return refuse("the userbuf of the usersig is not base64; create a new usersig").WithParam("usersig")
	}
	switch {
	case d.Identifier == "":
		return refuse("the usersig has no identifier; create a new one").WithParam("identifier")
	case d.AppID != appID:
		return refuse("the usersig is for another sdkappid").WithParam("sdkappid")
	case now.Add(Leeway).Before(time.Unix(d.Time, 0)):
		return refuse("the usersig is not valid yet: the server's time is %s; correct the clocks", now.UTC().Format(time.RFC3339)).WithParam("usersig")
	case !now.Before(d.expires()):
		return refuse("the usersig expired at %s; create a new one", d.expires().UTC().Format(time.RFC3339)).WithParam("usersig")
	}
	return nil
}

func (d *userSig) expires() time.Time { return time.Unix(d.Time+d.Expire, 0) }
