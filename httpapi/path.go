package httpapi

import (
	"net/url"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"tally/counter"
)

// inQuery stands in a path for a name that is in the query, where proxies do not change it:
// /v1/rankings/-?name=a%2Fb. Without that parameter, it is a name like any other.
const inQuery = "-"

// decodePath decodes the parameters of the path, each exactly once. It returns the query without
// those that it has taken from there.
func (c *call) decodePath(ec echo.Context) (rawQuery string, _ *counter.Error) {
	rawQuery = c.r.URL.RawQuery
	for i, name := range ec.ParamNames() {
		raw, unescape := ec.ParamValues()[i], url.PathUnescape
		if strings.Contains(raw, "/") {
			// The router gives the last parameter the whole rest of the path.
			return "", c.notFound()
		}
		if raw == inQuery && name != "folder" && name != "file" {
			if given, rest, found := cutParameter(rawQuery, name); found {
				raw, rawQuery, unescape = given, rest, url.QueryUnescape
				if raw == "" {
					return "", counter.Errorf(counter.InvalidRequest, "the parameter is empty; send the name that belongs in the path").WithParam(name)
				}
			}
		}
		value, err := unescape(raw)
		if err != nil {
			return "", counter.Errorf(counter.InvalidRequest, "the URL has a %% that is not followed by two hexadecimal digits").WithParam(name)
		}
		switch name {
		case "group":
			c.group = value
		case "key":
			c.key = value
		case "id":
			c.id = value
		case "user":
			c.user = value
		case "name":
			c.name = value
		case "folder":
			c.file = value + "/"
		case "file":
			c.file += value
		}
	}
	return rawQuery, nil
}

// cutParameter removes the first parameter with a name from a query, and returns its raw value.
func cutParameter(rawQuery, name string) (value, rest string, found bool) {
	pairs := strings.Split(rawQuery, "&")
	for i, pair := range pairs {
		if value, found := strings.CutPrefix(pair, name+"="); found {
			return value, strings.Join(slices.Delete(pairs, i, i+1), "&"), true
		}
	}
	return "", rawQuery, false
}
