package identity

import (
	"crypto/sha256"
	"sync"
	"time"
)

// cacheTokensMax is how many tokens are cached.
const cacheTokensMax = 1 << 15

// cacheAgeMax is how long after its first token the cache is emptied, so that a quiet node does not keep
// the names of deleted users.
const cacheAgeMax = 12 * time.Hour

// cache holds verified tokens, keyed by hash. Verifying an RSA or Ed25519 signature would cost more
// than the rest of the request.
//
// The cache has two generations. When young is full, it replaces old. A hit in old copies the token
// to young. Only valid tokens are cached, so unauthenticated callers cannot cause evictions.
type cache struct {
	mu         sync.Mutex
	young, old map[[sha256.Size]byte]Principal
}

func (c *cache) get(sum [sha256.Size]byte) (Principal, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, ok := c.young[sum]; ok {
		return p, true
	}
	p, ok := c.old[sum]
	if ok {
		c.putLocked(sum, p)
	}
	return p, ok
}

func (c *cache) put(sum [sha256.Size]byte, p Principal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(sum, p)
}

func (c *cache) putLocked(sum [sha256.Size]byte, p Principal) {
	if c.young == nil {
		time.AfterFunc(cacheAgeMax, c.clear)
	}
	if c.young == nil || len(c.young) >= cacheTokensMax/2 {
		c.young, c.old = make(map[[sha256.Size]byte]Principal), c.young
	}
	c.young[sum] = p
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.young, c.old = nil, nil
}
