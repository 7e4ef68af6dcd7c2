package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"os"
	"sync"
	"time"

	"tally/bench/internal/offer"
	"tally/identity"
)

const (
	// tapInterval keeps a viewer within the default rate limit of 20 calls in 5 seconds.
	tapInterval = 300 * time.Millisecond
	// connectors is how many viewers connect at once before a measurement.
	connectors = 64
)

// crowd is many users, each with a token, a connection, and at most one request in flight.
type crowd struct {
	offer.Callers
	tls  *tls.Config // nil without TLS
	idle chan *viewer
}

func newCrowd(config offer.Callers) (offer.Call, error) {
	c := &crowd{Callers: config, idle: make(chan *viewer, config.Viewers)}
	if c.CAFile != "" {
		ca, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, err
		}
		c.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
		c.tls.RootCAs.AppendCertsFromPEM(ca)
	}
	viewers, err := c.newViewers()
	if err == nil && c.Connected {
		err = connectAll(viewers)
	}
	for _, v := range viewers {
		c.idle <- v
	}
	return c.tap, err
}

func (c *crowd) newViewers() (viewers []*viewer, _ error) {
	secret, err := os.ReadFile(c.SecretFile)
	if err != nil {
		return nil, err
	}
	key, err := identity.NewSecret(secret)
	if err != nil {
		return nil, err
	}
	claims := identity.Claims{Role: identity.RoleUser, Issued: time.Now(), Expires: time.Now().Add(24 * time.Hour)}
	for i := range c.Viewers {
		claims.User = offer.UserOf(i)
		token, err := identity.Mint(key, claims)
		if err != nil {
			return nil, err
		}
		viewers = append(viewers, &viewer{
			crowd: c, node: i % len(c.Addrs), source: offer.SourceOf(i), protocol: newProtocol(c.Action, token),
		})
	}
	return viewers, nil
}

func connectAll(viewers []*viewer) error {
	failures := make([]error, connectors)
	var all sync.WaitGroup
	for first := range connectors {
		all.Go(func() {
			for i := first; i < len(viewers) && failures[first] == nil; i += connectors {
				failures[first] = viewers[i].send(viewers[i].greeting).err
			}
		})
	}
	all.Wait()
	return cmp.Or(failures...)
}

// tap sends a request of the viewer that has been idle longest. It skips the call if none is idle.
func (c *crowd) tap(int) (offer.Outcome, error) {
	select {
	case v := <-c.idle:
		began := time.Now()
		request := v.request
		if c.Keyed {
			request = withKey(request)
		}
		r := v.send(request)
		rest := tapInterval - time.Since(began)
		if c.Polite {
			rest = max(rest, r.retryAfter)
		}
		time.AfterFunc(rest, func() { c.idle <- v })
		return r.outcome, r.err
	default:
		return offer.Skipped, nil
	}
}
