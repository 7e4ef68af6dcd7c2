package client

import (
	"net/url"
	"strings"
)

// segment returns a name as a part of a path. Proxies may change a name with a slash, or one of dots.
// So the path gets "-" instead, and the name is added to the query.
func segment(parameter, name string, query url.Values) string {
	if name == "." || name == ".." || strings.Contains(name, "/") {
		query.Set(parameter, name)
		return "-"
	}
	return url.PathEscape(name)
}

// groupPath returns the URL path of a group's resource, with the query.
func groupPath(group, resource string, query url.Values) string {
	name := segment("group", group, query)
	return withQuery("/v1/groups/"+name+"/"+resource, query)
}

func withQuery(path string, query url.Values) string {
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}
