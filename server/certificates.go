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

// addCertificate records the certificate that expires first, among those whose renewal is due.
func addCertificate(symptoms *counter.Symptoms, families []*dto.MetricFamily) {
	for _, c := range []struct{ name, prefix, label string }{
		{"CA", "tally_peer_tls", "ca"},
		{"peer", "tally_peer_tls", "node"},
		{"HTTP", "tally_http_tls", "node"},
	} {
		left := certificateGauge(families, c.prefix+"_expiry_seconds", c.label)
		lifetime := certificateGauge(families, c.prefix+"_lifetime_seconds", c.label)
		isDue := left < min(renewalTime.Seconds(), renewalShare*lifetime)
		// Both ports may have the same certificate, and their gauges are read at different moments.
		isFirst := symptoms.Certificate == "" || left < symptoms.CertificateSeconds-1
		if isDue && isFirst {
			symptoms.Certificate, symptoms.CertificateSeconds = c.name, left
		}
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
