package redisapi

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tally/counter"
	"tally/internal/redisapi/internal/script"
)

// INFO [section...]
//
// info replies with the fields that client libraries, health checks and exporters look for.
func (p *pipeline) info(a []string) error {
	s := p.server
	var sections []string
	for _, section := range [][2]string{
		{"Server", fmt.Sprintf("server_name:tally\r\ntally_version:%s\r\nredis_version:%s\r\nredis_mode:standalone\r\nuptime_in_seconds:%.0f\r\n",
			s.config.Version, script.RedisVersion, time.Since(s.opened).Seconds())},
		{"Clients", fmt.Sprintf("connected_clients:%d\r\n", s.connections.Len())},
		{"Persistence", "loading:0\r\n"},
		{"Replication", "role:master\r\n"},
		{"Cluster", "cluster_enabled:0\r\n"},
		{"Keyspace", p.keyspace()},
	} {
		if len(a) == 0 || slices.ContainsFunc(a, func(wanted string) bool {
			return slices.Contains([]string{strings.ToLower(section[0]), "all", "default", "everything"}, strings.ToLower(wanted))
		}) {
			sections = append(sections, "# "+section[0]+"\r\n"+section[1])
		}
	}
	p.out = appendText(p.out, strings.Join(sections, "\r\n"))
	return nil
}

// keyspace describes this node's state, so that INFO works without a leader. It is empty for callers
// that may not list keys.
func (p *pipeline) keyspace() string {
	counts, _ := p.server.service.CountKeys(p.server.ctx, &p.caller, true)
	var lines strings.Builder
	for database, count := range counts {
		if count.Keys > 0 {
			fmt.Fprintf(&lines, "db%d:keys=%d,expires=%d,avg_ttl=0\r\n", database, count.Keys, count.Expiring)
		}
	}
	return lines.String()
}

// CONFIG GET pattern...
//
// config knows the settings that browsers of keys and benchmarks ask for.
func (p *pipeline) config(a []string) error {
	if !strings.EqualFold(a[0], "GET") || len(a) == 1 {
		return errors.New("only CONFIG GET <pattern> is supported; the settings of a node are flags of tally serve")
	}
	settings := slices.DeleteFunc([][2]string{
		{"databases", strconv.Itoa(counter.RedisDatabases)}, {"maxmemory-policy", "noeviction"},
		{"save", ""}, {"appendonly", "yes"}, {"appendfsync", "always"},
	}, func(setting [2]string) bool {
		return !slices.ContainsFunc(a[1:], func(pattern string) bool { return matchGlob(strings.ToLower(pattern), setting[0]) })
	})
	p.out = p.protocol.appendMap(p.out, len(settings))
	for _, setting := range settings {
		p.out = appendText(appendText(p.out, setting[0]), setting[1])
	}
	return nil
}
