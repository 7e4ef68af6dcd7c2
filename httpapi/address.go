package httpapi

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// CheckProxies returns an error if a value for Config.TrustedProxies is malformed.
func CheckProxies(proxies []string) error {
	_, err := newLocator(proxies, nil)
	return err
}

// locator finds the address of a visitor. It believes X-Forwarded-For only from trusted proxies.
type locator struct {
	proxies []netip.Prefix
	logger  hclog.Logger
	// Each warning has its own pace, so that one does not hide the other.
	untrusted, malformed warningPace
}

func newLocator(proxies []string, logger hclog.Logger) (*locator, error) {
	l := &locator{logger: logger}
	for _, proxy := range proxies {
		network, err := netip.ParsePrefix(proxy)
		if address, notOne := netip.ParseAddr(proxy); notOne == nil {
			network, err = netip.PrefixFrom(address, address.BitLen()), nil
		}
		if err != nil {
			return nil, fmt.Errorf("trusted-proxy %q: want an IP address, or a network such as 10.0.0.0/8", proxy)
		}
		if mapped := network.Masked().Addr(); mapped.Is4In6() {
			network = netip.PrefixFrom(mapped.Unmap(), network.Bits()-96)
		}
		l.proxies = append(l.proxies, network)
	}
	return l, nil
}

func (l *locator) trusts(address netip.Addr) bool {
	return slices.ContainsFunc(l.proxies, func(network netip.Prefix) bool { return network.Contains(address) })
}

// locate returns the last address on the request's way that is not a trusted proxy. The visitor has
// written all earlier ones. Clients without an IP address share the zero value.
func (l *locator) locate(r *http.Request, conn *connection) netip.Addr {
	address := conn.remoteAddress(r)
	forwarded := r.Header["X-Forwarded-For"]
	if len(forwarded) == 0 {
		return address
	}
	for _, hop := range slices.Backward(strings.Split(strings.Join(forwarded, ","), ",")) {
		if !l.trusts(address) {
			l.warnUntrusted(address, r)
			break
		}
		earlier := parseHop(hop)
		if !earlier.IsValid() {
			l.warnMalformed(address, hop)
			break
		}
		address = earlier
	}
	return address
}

// remoteAddress returns the address in r.RemoteAddr. It is parsed once for each connection, unless
// a program's middleware changes it. c may be nil.
func (c *connection) remoteAddress(r *http.Request) netip.Addr {
	if c == nil {
		return parseHop(r.RemoteAddr)
	}
	first := &c.remote
	first.once.Do(func() { first.text, first.address = r.RemoteAddr, parseHop(r.RemoteAddr) })
	if first.text != r.RemoteAddr {
		return parseHop(r.RemoteAddr)
	}
	return first.address
}

type parsedAddress struct {
	once    sync.Once
	text    string
	address netip.Addr
}

// parseHop returns the address in a text that may have a port, as Azure's proxies write it. It
// returns the zero value if there is none.
func parseHop(hop string) netip.Addr {
	hop = strings.TrimSpace(hop)
	if withPort, err := netip.ParseAddrPort(hop); err == nil { // the usual case allocates no error
		return withPort.Addr().Unmap().WithZone("")
	}
	address, err := netip.ParseAddr(strings.Trim(hop, "[]"))
	if colon := strings.LastIndexByte(hop, ':'); err != nil && colon >= 0 {
		address, _ = netip.ParseAddr(strings.Trim(hop[:colon], "[]"))
	}
	return address.Unmap().WithZone("")
}

// warnUntrusted warns of a proxy that is missing in the settings. Any visitor can send the header,
// so only a connection from a local network counts.
func (l *locator) warnUntrusted(address netip.Addr, r *http.Request) {
	if (address.IsPrivate() || address.IsLoopback()) && address == connectionOf(r).remoteAddress(r) && l.untrusted.allows() {
		l.logger.Warn("X-Forwarded-For is ignored, so all visitors behind this proxy share the limits of one IP address; if this is your proxy, add it to --trusted-proxy",
			"proxy", address.String())
	}
}

func (l *locator) warnMalformed(proxy netip.Addr, hop string) {
	if l.malformed.allows() {
		l.logger.Warn("X-Forwarded-For has no IP address, so all visitors behind this proxy share the limits of one IP address; configure the proxy to append the visitor's address",
			"proxy", proxy.String(), "value", fmt.Sprintf("%.64q", strings.TrimSpace(hop)))
	}
}

// warningInterval is the least time between two equal warnings about requests.
const warningInterval = 10 * time.Minute

type warningPace struct{ last atomic.Pointer[time.Time] }

// allows reports whether a warning is due, and then counts it as given.
func (p *warningPace) allows() bool {
	last := p.last.Load()
	if last != nil && time.Since(*last) < warningInterval {
		return false
	}
	return p.last.CompareAndSwap(last, new(time.Now()))
}
