package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"os"
	"sync"
	"time"

	"tally/bench/internal/offer"
	"tally/internal/access/identity"
)

// connectors is how many viewers connect at once before a measurement.
const connectors = 64

// crowd is many users, each with a token, a connection, and at most one request in flight.
type crowd struct {
	offer.Callers
	tls     *tls.Config // nil without TLS
	viewers []*viewer
}

func newCrowd(config offer.Callers) (offer.Call, error) {
	c := &crowd{Callers: config}
	err := c.prepare()
	return offer.InTurn(c.Viewers, c.tap), err
}

func (c *crowd) prepare() (err error) {
	if c.CAFile != "" {
		ca, err := os.ReadFile(c.CAFile)
		if err != nil {
			return err
		}
		c.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
		c.tls.RootCAs.AppendCertsFromPEM(ca)
	}
	c.viewers, err = c.newViewers()
	if err == nil && (c.Connected || c.Browsers) {
		err = greetAll(c.viewers)
	}
	return err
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
		viewers = append(viewers, c.newViewer(i, token))
	}
	return viewers, nil
}

func (c *crowd) newViewer(number int, token string) *viewer {
	v := &viewer{crowd: c, node: number % len(c.Addrs), source: offer.SourceOf(number), tls: c.tls}
	if !c.Browsers {
		v.protocol = newProtocol(c.Action, token)
		return v
	}
	v.protocol = browserProtocol(c.Action, number, token)
	if c.tls != nil {
		v.tls = c.tls.Clone()
		v.tls.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	}
	return v
}

func greetAll(viewers []*viewer) error {
	failures := make([]error, connectors)
	var all sync.WaitGroup
	for first := range connectors {
		all.Go(func() {
			for i := first; i < len(viewers) && failures[first] == nil; i += connectors {
				failures[first] = viewers[i].greet()
			}
		})
	}
	all.Wait()
	return cmp.Or(failures...)
}

func (c *crowd) tap(viewer int) (_ offer.Outcome, rest time.Duration, _ error) {
	r := c.viewers[viewer].tap()
	if c.Polite {
		rest = r.retryAfter
	}
	return r.outcome, rest, r.err
}
