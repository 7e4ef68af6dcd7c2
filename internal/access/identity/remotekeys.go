package identity

import (
	"context"
	"crypto"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// When the keys of a provider are fetched.
const (
	// RefreshInterval is the time between fetches, and so how long a removed key stays valid.
	RefreshInterval = 5 * time.Minute
	// RetryInterval is the time after a failed fetch. It is also the least time between the
	// fetches that tokens with unknown keys cause.
	RetryInterval = 30 * time.Second
	// FetchTimeout limits the request for discovery, and separately that for the keys. A token with
	// an unknown key waits no longer either.
	FetchTimeout = 3 * time.Second

	redirectsMax = 5
)

// remoteKeys has the last keys that a provider has published. Only Provider.Run fetches them.
type remoteKeys struct {
	current atomic.Pointer[keyring] // without keys until the first fetch succeeds, or if the provider has none

	issuer   string
	fixedURL string // ProviderConfig.KeysURL
	foundURL string // by discovery; "" after a failure, because the keys may have moved
	local    bool   // the provider is on loopback
	client   *http.Client
	wake     chan struct{} // has a value while a fetch is asked for

	mu      sync.Mutex
	pending chan struct{} // closed when the next or running fetch ends; nil if there is none
	asked   time.Time     // when a token last caused a fetch
	stopped bool
}

func newRemoteKeys(config *ProviderConfig) (*remoteKeys, error) {
	r := &remoteKeys{issuer: config.Issuer, fixedURL: config.KeysURL, wake: make(chan struct{}, 1), pending: make(chan struct{})}
	setting, text := "oidc-keys-url", config.KeysURL
	if text == "" {
		setting, text = "oidc-issuer", config.Issuer
	}
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Fragment != "" || u.RawQuery != "" && config.KeysURL == "" {
		return nil, fmt.Errorf("%s is not a URL such as https://id.example.org", setting)
	}
	r.local = isLoopback(u.Hostname())
	if err := r.checkURL(u); err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	r.client = &http.Client{Transport: config.Transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if len(via) > redirectsMax {
			return errors.New("too many redirects")
		}
		return r.checkURL(next.URL)
	}}
	r.current.Store(newKeyring(nil))
	return r, nil
}

// checkURL refuses URLs at which others on the network could replace the keys. A remote provider
// may not name plain HTTP on loopback either, where any user of the machine can listen.
func (r *remoteKeys) checkURL(u *url.URL) error {
	if u.Host != "" && (u.Scheme == "https" || u.Scheme == "http" && r.local && isLoopback(u.Hostname())) {
		return nil
	}
	return fmt.Errorf("%q must begin with https://; plain HTTP is allowed only for a provider on loopback", u.Redacted())
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// Run keeps the keys current until ctx ends. Call it once. While the provider cannot be reached,
// the last keys stay valid.
func (p *Provider) Run(ctx context.Context) {
	r := p.keys
	defer r.finish(true)
	for {
		changed, err := r.fetch(ctx)
		if ctx.Err() != nil {
			return
		}
		r.finish(false)
		if p.config.Fetched != nil {
			p.config.Fetched(changed, err)
		}
		pause := RefreshInterval
		if err != nil {
			pause = RetryInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-time.After(pause):
			p.Refresh()
			<-r.wake
		}
	}
}

// Refresh makes Run fetch the keys now. It does not wait.
func (p *Provider) Refresh() {
	p.keys.mu.Lock()
	defer p.keys.mu.Unlock()
	p.keys.askLocked()
}

func (r *remoteKeys) askLocked() {
	if r.pending == nil && !r.stopped {
		r.pending = make(chan struct{})
		r.wake <- struct{}{}
	}
}

// finish releases the callers that wait for a fetch.
func (r *remoteKeys) finish(stop bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending != nil {
		close(r.pending)
	}
	r.pending, r.stopped = nil, stop
}

// await returns the keys for a token whose key is not in tried. It waits for a running fetch, or
// causes one unless another token has recently done so, or new keys have just arrived.
func (r *remoteKeys) await(tried *keyring) *keyring {
	r.mu.Lock()
	if r.pending == nil && r.current.Load() == tried && time.Since(r.asked) >= RetryInterval {
		r.asked = time.Now()
		r.askLocked()
	}
	pending := r.pending
	r.mu.Unlock()
	if pending != nil {
		select {
		case <-pending:
		case <-time.After(FetchTimeout):
		}
	}
	return r.current.Load()
}

// fetch replaces the keys if the provider has others. A set without a usable key is an error, but
// also replaces them: the provider has withdrawn them.
func (r *remoteKeys) fetch(ctx context.Context) (changed bool, err error) {
	address := r.fixedURL + r.foundURL // at most one is set
	if r.foundURL = ""; address == "" {
		if address, err = r.discover(ctx); err != nil {
			return false, err
		}
	}
	data, err := r.get(ctx, address)
	if err != nil {
		return false, err
	}
	keys, err := parseKeySet(data, true)
	// Other JSON, such as the error message of a gateway, says nothing about the keys.
	isSet := err == nil || errors.Is(err, errNoKeys) && findClaim(data, "keys") != nil
	if old := r.current.Load().keys; isSet && (!containsKeys(old, keys) || !containsKeys(keys, old)) {
		r.current.Store(newKeyring(keys))
		changed = true
	}
	if err != nil {
		return changed, fmt.Errorf("%s: %w", address, err)
	}
	if r.fixedURL == "" {
		r.foundURL = address
	}
	return changed, nil
}

// containsKeys reports whether each public key of part is in all.
func containsKeys(all, part []Key) bool {
	return !slices.ContainsFunc(part, func(a Key) bool {
		return !slices.ContainsFunc(all, func(b Key) bool {
			first, _ := a.material()
			second, _ := b.material()
			return a.id == b.id && a.method == b.method && first.(interface{ Equal(crypto.PublicKey) bool }).Equal(second)
		})
	})
}

// discover returns the URL of the keys (OpenID Connect Discovery 1.0, section 4).
func (r *remoteKeys) discover(ctx context.Context) (string, error) {
	address := strings.TrimSuffix(r.issuer, "/") + "/.well-known/openid-configuration"
	data, err := r.get(ctx, address)
	if err != nil {
		return "", err
	}
	var document struct {
		Issuer  string `json:"issuer"`
		KeysURL string `json:"jwks_uri"`
	}
	switch {
	case jsonv2.Unmarshal(data, &document) != nil || document.KeysURL == "":
		return "", fmt.Errorf("%s names no jwks_uri; correct oidc-issuer, or set oidc-keys-url", address)
	case document.Issuer != r.issuer:
		return "", fmt.Errorf("the provider calls itself %.200q; set oidc-issuer to exactly that", document.Issuer)
	}
	return document.KeysURL, nil
}

func (r *remoteKeys) get(ctx context.Context, address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, FetchTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if err := r.checkURL(request.URL); err != nil {
		return nil, err
	}
	request.Close = true // the next request is minutes away
	response, err := r.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: status %d", address, response.StatusCode)
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, FileBytesMax+1))
	if err == nil && len(data) > FileBytesMax {
		err = fmt.Errorf("%s is larger than %d KiB", address, FileBytesMax>>10)
	}
	return data, err
}
