//go:build linux

package proc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"tally/counter"
)

// client asks nodes for their state and changes the members. It never repeats a request.
type client struct {
	http  http.Client
	token string
}

func newClient(token string) *client {
	// No connections are kept, so that an earlier fault cannot break a request.
	transport := &http.Transport{DisableKeepAlives: true}
	token = strings.TrimSpace(token) // tokens from files end with a newline
	return &client{http: http.Client{Transport: transport, Timeout: 2 * time.Second}, token: token}
}

func (c *client) do(ctx context.Context, method, url, body string) (status int, reply []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	reply, err = io.ReadAll(io.LimitReader(response.Body, 64<<20))
	if response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden {
		err = fmt.Errorf("set TALLY_TOKEN to an admin's token: %s answers %s", url, response.Status)
	}
	return response.StatusCode, reply, err
}

func (c *client) get(ctx context.Context, m *Machine, path string) ([]byte, error) {
	status, reply, err := c.do(ctx, http.MethodGet, m.URL()+path, "")
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s answers %d: %s", m.Name, status, bytes.TrimSpace(reply))
	}
	return reply, err
}

func (c *client) ready(ctx context.Context, m *Machine) error {
	_, err := c.get(ctx, m, "/readyz/writes?verbose")
	return err
}

func (c *client) view(ctx context.Context, m *Machine) (view counter.Cluster, err error) {
	reply, err := c.get(ctx, m, "/v1/cluster")
	if err != nil {
		return view, err
	}
	return view, json.Unmarshal(reply, &view)
}

// View returns the cluster as this machine's node sees it.
func (m *Machine) View(ctx context.Context) (counter.Cluster, error) {
	return m.cluster.client.view(ctx, m)
}

// Backup returns a backup from this machine's node.
func (m *Machine) Backup(ctx context.Context) ([]byte, error) {
	return m.cluster.client.get(ctx, m, "/v1/backup")
}

// Metrics returns the node's metrics by name, including the labels.
func (m *Machine) Metrics(ctx context.Context) (map[string]float64, error) {
	text, err := m.cluster.client.get(ctx, m, "/metrics")
	if err != nil {
		return nil, err
	}
	metrics := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		var value float64
		name, rest, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		if _, err := fmt.Sscan(rest, &value); err == nil {
			metrics[name] = value
		}
	}
	return metrics, nil
}

// Readiness returns the node's readiness checks, whether it is ready or not.
func (m *Machine) Readiness(ctx context.Context) (string, error) {
	_, reply, err := m.cluster.client.do(ctx, http.MethodGet, m.URL()+"/readyz/writes?verbose", "")
	return string(reply), err
}

// Ready reports whether the node answers that it is ready for changes.
func (m *Machine) Ready(ctx context.Context) bool { return m.cluster.client.ready(ctx, m) == nil }

// ErrRefused means that a node refused a request and nothing was changed.
var ErrRefused = errors.New("the command was refused")

// RemoveNode asks this machine's node to remove a member.
func (m *Machine) RemoveNode(ctx context.Context, id string) error {
	return m.command(ctx, http.MethodDelete, "/v1/cluster/members/"+id, "")
}

// TransferLeadership asks this machine's node to make another node the leader.
func (m *Machine) TransferLeadership(ctx context.Context, id string) error {
	return m.command(ctx, http.MethodPost, "/v1/cluster/leader", fmt.Sprintf(`{"id":%q}`, id))
}

// DeleteCounter asks this machine's node to delete a counter.
func (m *Machine) DeleteCounter(ctx context.Context, group, key string) error {
	return m.command(ctx, http.MethodDelete, "/v1/groups/"+group+"/counters/"+key, "")
}

func (m *Machine) command(ctx context.Context, method, path, body string) error {
	status, reply, err := m.cluster.client.do(ctx, method, m.URL()+path, body)
	if err != nil || status/100 == 2 {
		return err
	}
	err = fmt.Errorf("%s %s through %s: %d: %s", method, path, m.Name, status, bytes.TrimSpace(reply))
	var refusal struct {
		Definite bool `json:"definite"`
	}
	if json.Unmarshal(reply, &refusal) == nil && refusal.Definite {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return err
}
