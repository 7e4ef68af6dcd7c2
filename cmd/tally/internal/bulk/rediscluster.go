package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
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

// scanCluster adds the keys of all masters to the table.
func (r *redisReader) scanCluster(ctx context.Context) error {
	before, err := r.mastersOfSlots(ctx)
	if err != nil {
		return err
	}
	for _, address := range slices.Compact(slices.Sorted(maps.Values(before))) {
		conn, err := r.dial(ctx, address)
		if err == nil {
			if err = r.scan(ctx, conn); err == nil {
				err = checkMigration(conn)
			}
			_ = conn.Close() // it was only read
		}
		if err != nil {
			return fmt.Errorf("the master %s of the Redis Cluster: %w", address, err)
		}
	}
	// Keys that have moved to a master after its scan would be missing.
	after, err := r.mastersOfSlots(ctx)
	if err == nil && !maps.Equal(before, after) {
		err = errors.New("slots of the Redis Cluster have moved during the import; repeat it when the resharding or failover has ended")
	}
	return err
}

// checkMigration returns an error if a master is moving a slot to another one. The keys that it has
// already moved could be on a master that was scanned earlier, or that has no slots yet.
func checkMigration(conn redis.Conn) error {
	nodes, err := redis.String(conn.Do("CLUSTER", "NODES"))
	if err != nil {
		return fmt.Errorf("its slots cannot be checked; allow the user to run CLUSTER NODES (%w)", err)
	}
	if strings.Contains(nodes, "->-") {
		return errors.New("a slot is being moved; repeat the import when the resharding has ended, or finish it with redis-cli --cluster fix")
	}
	return nil
}

// mastersOfSlots returns the address of the master of every slot. It uses a new connection, because
// Redis can close an idle one during a scan.
func (source Redis) mastersOfSlots(ctx context.Context) (map[int]string, error) {
	conn, err := source.dial(ctx, source.URL.Host)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ranges, err := redis.Values(conn.Do("CLUSTER", "SLOTS"))
	if err != nil {
		return nil, fmt.Errorf("the masters of the Redis Cluster cannot be listed; allow the user to run CLUSTER SLOTS (%w)", err)
	}
	masters := map[int]string{}
	for _, reply := range ranges {
		var (
			first, last, port int
			master            []any
			host              string // empty means the host that was asked
		)
		fields, err := redis.Values(reply, nil)
		if err == nil {
			_, err = redis.Scan(fields, &first, &last, &master)
		}
		if err == nil {
			_, err = redis.Scan(master, &host, &port)
		}
		if err != nil {
			return nil, fmt.Errorf("the reply to CLUSTER SLOTS cannot be read: %w", err)
		}
		address := net.JoinHostPort(cmp.Or(host, source.URL.Hostname()), fmt.Sprint(port))
		for slot := max(first, 0); slot <= min(last, redisSlots-1); slot++ {
			masters[slot] = address
		}
	}
	if len(masters) < redisSlots {
		return nil, fmt.Errorf("only %d of the %d slots of the Redis Cluster have a master; repair it with redis-cli --cluster fix", len(masters), redisSlots)
	}
	return masters, nil
}
