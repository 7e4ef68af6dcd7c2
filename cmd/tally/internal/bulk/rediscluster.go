package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gomodule/redigo/redis"
)

// redisSlots is the number of hash slots over which a Redis Cluster spreads its keys.
const redisSlots = 16384

// isClustered reports whether the server belongs to a Redis Cluster. info is its reply to INFO, which
// an ACL can forbid. No ACL can forbid HELLO, but only servers with ACLs have that command.
func isClustered(conn redis.Conn, info string) bool {
	if info != "" {
		return strings.Contains(info, "cluster_enabled:1")
	}
	fields, _ := redis.Values(conn.Do("HELLO", 2))
	return strings.Contains(fmt.Sprintf("%s", fields), " mode cluster ")
}

// redisMaster is a master as CLUSTER SLOTS describes it.
type redisMaster struct {
	id   string // "" before Redis 4
	port int
	// endpoint is the host that the cluster prefers. It is "" for the host that was asked, and "?" if it is
	// unknown. From Redis 7 on, ip and hostname have the master's other addresses.
	endpoint, ip, hostname string
}

// routesTo returns the ways in which a master may be reached, the preferred one first.
func (source Redis) routesTo(m redisMaster) (routes []route) {
	asked := source.entry().host
	hosts := []string{m.endpoint}
	switch m.endpoint {
	case "":
		hosts = []string{asked, m.ip, m.hostname}
	case "?":
		hosts = []string{m.ip, asked}
	}
	for _, host := range hosts {
		// A cluster prefers IP addresses by default, but certificates usually have only names.
		names := []string{host, m.hostname, asked}
		if source.URL.Scheme != "rediss" {
			names = names[:1]
		}
		for _, name := range names {
			if r := (route{host, strconv.Itoa(m.port), name}); host != "" && name != "" && !slices.Contains(routes, r) {
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// dialMaster connects by the first route that leads to the master itself. Several masters can have the
// same endpoint, for example behind a load balancer.
func (source Redis) dialMaster(ctx context.Context, m redisMaster) (redis.Conn, error) {
	var failures []string
	for _, to := range source.routesTo(m) {
		conn, err := source.dial(ctx, to)
		if err == nil {
			if err = checkIdentity(conn, m.id, to); err == nil {
				return conn, nil
			}
			_ = conn.Close() // it was only read
		}
		failures = append(failures, err.Error())
	}
	return nil, errors.New(strings.Join(slices.Compact(failures), "; "))
}

// checkIdentity returns an error if the server has another ID. It does not use CLUSTER MYID, which would
// need a further permission.
func checkIdentity(conn redis.Conn, id string, to route) error {
	nodes, err := clusterNodes(conn)
	if err != nil {
		return err
	}
	for line := range strings.Lines(nodes) {
		if words := strings.Fields(line); len(words) > 2 && strings.Contains(words[2], "myself") && (id == "" || words[0] == id) {
			return nil
		}
	}
	return fmt.Errorf("%s leads to another node than %s; let each master announce an address of its own, with cluster-announce-ip", to.address(), id)
}

func clusterNodes(conn redis.Conn) (string, error) {
	nodes, err := redis.String(conn.Do("CLUSTER", "NODES"))
	if err != nil {
		return "", fmt.Errorf("its slots cannot be checked; allow the user to run CLUSTER NODES (%w)", err)
	}
	return nodes, nil
}

// scanCluster adds the keys of all masters to the table.
func (r *redisReader) scanCluster(ctx context.Context) error {
	before, err := r.mastersOfSlots(ctx)
	if err != nil {
		return err
	}
	scanned := map[redisMaster]bool{}
	for _, master := range before {
		if scanned[master] {
			continue
		}
		scanned[master] = true
		conn, err := r.dialMaster(ctx, master)
		if err == nil {
			if err = r.scan(ctx, conn); err == nil {
				err = checkMigration(conn)
			}
			_ = conn.Close() // it was only read
		}
		if err != nil {
			return fmt.Errorf("the master %s of the Redis Cluster: %w", r.routesTo(master)[0].address(), err)
		}
	}
	// Keys that have moved to a master after its scan would be missing.
	after, err := r.mastersOfSlots(ctx)
	if err == nil && !slices.Equal(before, after) {
		err = errors.New("slots of the Redis Cluster have moved during the import; repeat it when the resharding or failover has ended")
	}
	return err
}

// checkMigration returns an error if a master is moving a slot to another one. The keys that it has
// already moved could be on a master that was scanned earlier, or that has no slots yet.
func checkMigration(conn redis.Conn) error {
	nodes, err := clusterNodes(conn)
	if err != nil {
		return err
	}
	if strings.Contains(nodes, "->-") {
		return errors.New("a slot is being moved; repeat the import when the resharding has ended, or finish it with redis-cli --cluster fix")
	}
	return nil
}

// mastersOfSlots returns the master of every slot. It uses a new connection, because
// Redis can close an idle one during a scan.
func (source Redis) mastersOfSlots(ctx context.Context) ([]redisMaster, error) {
	conn, err := source.dial(ctx, source.entry())
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ranges, err := redis.Values(conn.Do("CLUSTER", "SLOTS"))
	if err != nil {
		return nil, fmt.Errorf("the masters of the Redis Cluster cannot be listed; allow the user to run CLUSTER SLOTS (%w)", err)
	}
	masters, covered := make([]redisMaster, redisSlots), 0
	for _, reply := range ranges {
		first, last, master, err := parseSlots(reply)
		if err != nil {
			return nil, fmt.Errorf("the reply to CLUSTER SLOTS cannot be read: %w", err)
		}
		for slot := max(first, 0); slot <= min(last, redisSlots-1); slot++ {
			if masters[slot] == (redisMaster{}) {
				covered++
			}
			masters[slot] = master
		}
	}
	if covered < redisSlots {
		return nil, fmt.Errorf("only %d of the %d slots of the Redis Cluster have a master; repair it with redis-cli --cluster fix", covered, redisSlots)
	}
	return masters, nil
}

// parseSlots reads one range of slots in the reply to CLUSTER SLOTS.
func parseSlots(reply any) (first, last int, m redisMaster, _ error) {
	var node []any
	fields, err := redis.Values(reply, nil)
	if err == nil {
		_, err = redis.Scan(fields, &first, &last, &node)
	}
	if err == nil {
		node, err = redis.Scan(node, &m.endpoint, &m.port)
	}
	if err == nil && len(node) > 0 {
		node, err = redis.Scan(node, &m.id)
	}
	if err == nil && len(node) > 0 {
		addresses, _ := redis.StringMap(node[0], nil) // without them, the endpoint may still work
		m.ip, m.hostname = addresses["ip"], addresses["hostname"]
	}
	return first, last, m, err
}
