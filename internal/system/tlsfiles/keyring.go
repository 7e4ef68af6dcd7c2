package tlsfiles

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"sync/atomic"
	"time"

	"tally/internal/monitoring/metric"
	"tally/internal/system/stall"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
)

// pollInterval is how often Watch checks whether the files have changed.
const pollInterval = 5 * time.Second

// Keyring has the current credentials. It is safe for concurrent use, except for Watch.
type Keyring struct {
	files   Files
	check   func(*Credentials) error
	logger  hclog.Logger
	guard   stall.Guard
	current atomic.Pointer[Credentials]
	broken  atomic.Bool   // the files have changed and cannot be used
	lastErr string        // the last logged failure; used by loadChanges only
	now     chan struct{} // signalled by Reload
}

// Open loads the files. If check is not nil, it validates the credentials on every load.
func Open(files Files, check func(*Credentials) error, logger hclog.Logger) (*Keyring, error) {
	k := &Keyring{files: files, check: check, logger: logger, now: make(chan struct{}, 1)}
	loaded, err := k.load()
	if err != nil {
		return nil, err
	}
	k.current.Store(loaded)
	return k, nil
}

func (k *Keyring) load() (*Credentials, error) {
	loaded, err := k.files.Load()
	if err != nil || k.check == nil {
		return loaded, err
	}
	return loaded, k.check(loaded)
}

// Current returns the newest credentials that can be used.
func (k *Keyring) Current() *Credentials { return k.current.Load() }

// ForClients returns the TLS configuration of a port for clients.
func (k *Keyring) ForClients() *tls.Config {
	current := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return k.Current().Certificate, nil }
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: current}
}

// Broken reports whether the files have changed and cannot be used. k may be nil.
func (k *Keyring) Broken() bool { return k != nil && k.broken.Load() }

// Reload makes Watch check the files now.
func (k *Keyring) Reload() {
	select {
	case k.now <- struct{}{}:
	default:
	}
}

// Watch loads the files again whenever they have changed, until ctx ends. It calls changed when
// new credentials are in use.
func (k *Keyring) Watch(ctx context.Context, changed func()) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-k.now:
		case <-ctx.Done():
			return
		}
		if k.loadChanges(ctx) {
			changed()
		}
	}
}

// loadChanges loads the files if they have changed, and reports whether new credentials are in use.
// If the files are invalid or hang, the old credentials stay in use and the next call tries again.
func (k *Keyring) loadChanges(ctx context.Context) bool {
	loaded, err := stall.Call(ctx, &k.guard, k.files.Cert, stall.ReloadTimeout, k.loadIfChanged)
	if ctx.Err() != nil {
		return false
	}
	if err != nil {
		k.broken.Store(true)
		if text := err.Error(); text != k.lastErr {
			k.lastErr = text
			k.logger.Error("the changed TLS files cannot be used; the node keeps the old certificates; correct the files before the old certificates expire, and the node will load them automatically", "error", err, "expires", k.Current().Expires())
		}
		return false
	}
	k.broken.Store(false)
	k.lastErr = ""
	if loaded == nil {
		return false
	}
	k.current.Store(loaded)
	k.logger.Info("new TLS files are in use", "expires", loaded.Expires())
	return true
}

// loadIfChanged returns nil if the files are those in use.
func (k *Keyring) loadIfChanged() (*Credentials, error) {
	files, err := k.files.stat()
	if err != nil || slices.EqualFunc(files, k.Current().files, unchanged) {
		return nil, err
	}
	return k.load()
}

// Collectors returns the metrics of the certificates, whose names begin with tally_ and subsystem.
func (k *Keyring) Collectors(subsystem string) []prometheus.Collector {
	var collectors metric.Set
	describe := func(label string, of func(*Credentials) *x509.Certificate) {
		gauge := func(name, help string, value func(*x509.Certificate) time.Duration) {
			collectors = append(collectors, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Namespace: "tally", Subsystem: subsystem, Name: name, ConstLabels: prometheus.Labels{"certificate": label},
				Help: help + ". The label says whether it is this node's certificate (node) or its CA's (ca).",
			}, func() float64 { return value(of(k.Current())).Seconds() }))
		}
		gauge("tls_expiry_seconds", "Seconds until a certificate in use expires", func(c *x509.Certificate) time.Duration { return time.Until(c.NotAfter) })
		gauge("tls_lifetime_seconds", "Whole validity period of a certificate in use", func(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) })
	}
	describe("node", func(c *Credentials) *x509.Certificate { return c.Certificate.Leaf })
	collectors.GaugeFunc("tally_"+subsystem+"_tls_files_broken", "1 while the TLS files have changed and cannot be used, so that the node keeps the old certificates.",
		func() float64 { return metric.OneIf(k.broken.Load()) })
	if k.files.CA != "" {
		describe("ca", func(c *Credentials) *x509.Certificate { return c.ca })
	}
	return collectors
}
