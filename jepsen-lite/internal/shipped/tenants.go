//go:build linux

package shipped

import (
	"context"
	"fmt"
	"net/http"

	"tally/client"
)

// addTenants adds a server for each library that serves two tenants with one client. The client's
// transport or fetch takes the caller from the context of each call.
func (s *Suite) addTenants(ctx context.Context, endpoints []string) (err error) {
	for _, name := range s.config.Libraries {
		var l library
		if name == Go {
			l, err = newGoClient(endpoints, client.WithHTTPClient(&http.Client{Transport: tenantTransport{new(http.Transport)}}))
		} else {
			l, err = newJSClient(ctx, s.nodeJS, endpoints, tenantFetch)
		}
		if err != nil {
			return err
		}
		s.libraries = append(s.libraries, l)
		s.addTask(user{name: name + "/tenants", route: Direct, library: l, hasTenants: true}, "changes", (*task).change)
	}
	return nil
}

// tenantOf returns the caller of a change. Each group has new users, who stay below the rate limit.
func tenantOf(change int64) string {
	return fmt.Sprintf("tenant%d-%d", change%2, change/groupSize)
}

type tenantKey struct{}

type tenantTransport struct{ *http.Transport }

func (t tenantTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if tenant, ok := r.Context().Value(tenantKey{}).(string); ok {
		r = r.Clone(r.Context())
		r.Header.Set("X-Tally-User", tenant)
	}
	return t.Transport.RoundTrip(r)
}
