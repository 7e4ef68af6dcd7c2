package server

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
)

func TestTheMostUrgentCertificateIsReported(t *testing.T) {
	const day, lifetime = 24 * 60 * 60, 730
	for _, c := range []struct {
		ca, peer, http float64 // days left
		want           string
	}{
		{ca: 100, peer: 100, http: 100, want: ""},
		{ca: 100, peer: 100, http: 5, want: "HTTP"},
		{ca: 100, peer: 5, http: 5, want: "peer"},
		{ca: 5, peer: 5, http: 5, want: "CA"},
		{ca: 20, peer: -1, http: 100, want: "peer"},
		{ca: 100, peer: -1, http: -300, want: "peer"},
	} {
		registry := prometheus.NewRegistry()
		add := func(prefix, label string, left float64) {
			for suffix, days := range map[string]float64{"_expiry_seconds": left, "_lifetime_seconds": lifetime} {
				options := prometheus.GaugeOpts{Name: prefix + suffix, ConstLabels: prometheus.Labels{"certificate": label}}
				registry.MustRegister(prometheus.NewGaugeFunc(options, func() float64 { return days * day }))
			}
		}
		add("tally_peer_tls", "ca", c.ca)
		add("tally_peer_tls", "node", c.peer)
		add("tally_http_tls", "node", c.http)
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		var symptoms counter.Symptoms
		addCertificate(&symptoms, families)
		if symptoms.Certificate != c.want {
			t.Errorf("%+v: got %q", c, symptoms.Certificate)
		}
	}
}
