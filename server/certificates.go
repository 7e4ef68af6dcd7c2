package server

import (
	"time"

	dto "github.com/prometheus/client_model/go"

	"tally/counter"
)

// The renewal of a certificate is due renewalTime before it expires, but only in the last
// renewalShare of its lifetime, because automatic renewals come earlier. The alert
// TallyCertificateExpires has the same limits.
const (
	renewalTime  = 30 * 24 * time.Hour
	renewalShare = 0.1
)

// addCertificate records the most urgent certificate among those whose renewal is due.
func addCertificate(symptoms *counter.Symptoms, families []*dto.MetricFamily) {
	add := func(name, prefix, label string) {
		left := certificateGauge(families, prefix+"_expiry_seconds", label)
		lifetime := certificateGauge(families, prefix+"_lifetime_seconds", label)
		isDue := left < min(renewalTime.Seconds(), renewalShare*lifetime)
		// A certificate may expire with its CA, and their gauges are read at different moments.
		isFirst := symptoms.Certificate == "" || left < symptoms.CertificateSeconds-1
		if isDue && isFirst {
			symptoms.Certificate, symptoms.CertificateSeconds = name, left
		}
	}
	add("CA", "tally_peer_tls", "ca")
	add("peer", "tally_peer_tls", "node")
	// Behind a proxy, the HTTP certificate may have expired long ago. It must not hide the others.
	if symptoms.Certificate == "" {
		add("HTTP", "tally_http_tls", "node")
	}
}

// certificateGauge returns the value of a gauge, or 0 if the node has no such certificate.
func certificateGauge(families []*dto.MetricFamily, name, label string) float64 {
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == name && labelOf(m, "certificate") == label {
				return m.GetGauge().GetValue()
			}
		}
	}
	return 0
}
