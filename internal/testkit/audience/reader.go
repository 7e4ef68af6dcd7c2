package audience

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

// A reader asks a node who is counted.
type reader struct {
	ctx    context.Context
	client *http.Client
	query  string
}

func newReader(t *testing.T, door Door, group string) *reader {
	return &reader{t.Context(), clientOf(t, door), fmt.Sprintf(`{"reads":[{"group":%[1]q},{"group":%[1]q,"contributors":"viewers","limit":%d}]}`, group, users)}
}

// counted returns the users who make up the counter's value.
func (r *reader) counted() (names []string, _ error) {
	var reply struct {
		Results [2]struct {
			Counters map[string]int
			Entries  []struct{ User string }
		}
	}
	if err := postJSON(r.ctx, r.client, "", r.query, &reply); err != nil {
		return nil, err
	}
	for _, entry := range reply.Results[1].Entries {
		names = append(names, entry.User)
	}
	if count := reply.Results[0].Counters["viewers"]; count != len(names) {
		return nil, fmt.Errorf("the count is %d, but its contributors are %q", count, names)
	}
	return names, nil
}

func clientOf(t *testing.T, door Door) *http.Client {
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return door() }}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// post sends a query, and returns the body of a successful response.
func post(ctx context.Context, client *http.Client, parameters, accept, query string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, origin+"/v1/query"+parameters, strings.NewReader(query))
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {accept}}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		problem, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s: %s", response.Status, problem)
	}
	return response.Body, nil
}

func postJSON(ctx context.Context, client *http.Client, parameters, query string, reply any) error {
	body, err := post(ctx, client, parameters, "application/json", query)
	if err != nil {
		return err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, reply)
}
