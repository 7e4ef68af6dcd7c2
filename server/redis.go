package server

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/redisapi"
	"tally/internal/system/nonblock"
	"tally/internal/system/tlsfiles"
)

// openRedis serves Redis clients, with the same authentication, permissions and certificate as the
// HTTP API.
func (n *Node) openRedis(listener net.Listener, certificate *tlsfiles.Keyring, engine *redisapi.Engine) {
	config := redisapi.Config{
		Service:      n.service,
		Engine:       engine,
		Authenticate: n.verifyToken(),
		Listener:     n.admitter.Listener(nonblock.Listener(listener), certificate != nil),
		Budget:       n.clients,
		Nodes:        n.cluster.RedisAddrs,
		Standing:     n.cluster.Standing,
		LeaderChange: n.cluster.LeaderChange,
		MasterNames:  n.config.RedisMasterNames,
		Now:          n.cluster.Now,
		Version:      n.config.Version,
		Logger:       n.config.Logger.Named("redisapi"),
		Registerer:   n.config.Metrics,
	}
	if certificate != nil {
		config.TLS = certificate.ForClients()
	}
	n.redis = redisapi.Open(config)
	n.serving.Go(func() {
		if err := n.redis.Err(); err != nil {
			n.config.Fatal(fmt.Errorf("serving Redis clients on %s failed: %w", listener.Addr(), err))
		}
	})
	n.logger.Info("serving Redis clients", "node", n.config.NodeID, "address", listener.Addr().String(), "advertised", n.redisAddr)
}

func (c *Config) validateRedis() error {
	if addr := c.AdvertiseRedisAddr; addr != "" && c.RedisAddr == "" {
		return errors.New("advertise-redis-addr needs redis-addr, which opens the port")
	} else if addr != "" && (!isHostPort(addr) || isUnspecified(addr) || strings.HasSuffix(addr, ":0") || strings.Contains(addr, " ")) {
		return fmt.Errorf("advertised Redis address %q: want host:port that clients can reach", addr)
	}
	for _, name := range c.RedisMasterNames {
		if name == "" || strings.Contains(name, " ") {
			return fmt.Errorf("redis-master-name %q: want a name without spaces", name)
		}
	}
	return nil
}

// redisAddr returns the address at which Redis clients reach the node.
func (c *Config) redisAddr(listener net.Listener, httpURL string) string {
	if c.AdvertiseRedisAddr != "" {
		return c.AdvertiseRedisAddr
	}
	host, _, _ := net.SplitHostPort(c.RedisAddr)
	if u, err := url.Parse(httpURL); err == nil && isUnspecified(c.RedisAddr) {
		host = u.Hostname()
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String()) // RedisAddr may have port 0
	return net.JoinHostPort(host, port)
}

// verifyToken returns the function that verifies the tokens of Redis clients, nil if they need none.
func (n *Node) verifyToken() func(token string) (identity.Principal, error) {
	if n.callers.Load().tokens == nil {
		return nil
	}
	return func(token string) (identity.Principal, error) {
		principal, err := n.callers.Load().tokens.Verify(strings.Trim(token, " ")) // as in a header
		if principal.IsVisitor() {
			// Here a guest would evade the limits of its address.
			return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "guests may not use the Redis port; use the HTTP API")
		}
		return principal, err
	}
}
