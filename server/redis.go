package server

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"

	"tally/httpapi"
	"tally/identity"
	"tally/internal/tlsfiles"
	"tally/redisapi"
)

// openRedis serves Redis clients, with the same authentication, permissions and certificate as the
// HTTP API.
func (n *Node) openRedis(listener net.Listener, handler *httpapi.Handler, authenticate func(http.Header) (identity.Principal, error), certificate *tlsfiles.Keyring) {
	config := redisapi.Config{
		Backend:           n.cluster,
		Listener:          listener,
		CheckGroup:        handler.CheckGroup,
		UserOperationsMax: n.config.UserOperationsMax,
		ConnectionsMax:    n.accepts.redis,
		RequestTimeout:    n.config.RequestTimeout,
		Now:               n.cluster.Now,
		Version:           n.config.Version,
		Logger:            n.config.Logger.Named("redisapi"),
		Registerer:        n.config.Metrics,
	}
	if authenticate != nil {
		config.Authenticate = func(token string) (identity.Principal, error) {
			return authenticate(http.Header{"Authorization": {"Bearer " + token}})
		}
	}
	if certificate != nil {
		config.TLS = &tls.Config{
			MinVersion:     tls.VersionTLS12,
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate.Current().Certificate, nil },
		}
	}
	n.redis = redisapi.Open(config)
	n.serving.Go(func() {
		if err := n.redis.Err(); err != nil {
			n.config.Fatal(fmt.Errorf("serving Redis clients on %s failed: %w", listener.Addr(), err))
		}
	})
	n.logger.Info("serving Redis clients", "node", n.config.NodeID, "address", listener.Addr().String())
}
