package health

import (
	"fmt"
	"time"
)

// Refusal says why a client cannot use an endpoint that runs: its token gets status 401, or it
// does not accept the certificate.
type Refusal struct{ Endpoint, Reason string }

func (j *judge) credentials() {
	for _, refusal := range j.Refusals {
		j.warning("endpoint_refuses", "this client cannot use "+refusal.Endpoint+": "+refusal.Reason,
			"give that node the same token secrets and keys as the other nodes, and a valid certificate for this address; then reload it")
	}
	for id, report := range j.reports {
		name, left := report.Symptoms.Certificate, time.Duration(report.Symptoms.CertificateSeconds)*time.Second
		subject := fmt.Sprintf("the %s certificate of %s", name, id)
		next := `renew it, for example with "tally certs"`
		if name == "CA" {
			next = "replace the CA"
		}
		switch {
		case name == "":
		case left <= 0 && name == "HTTP": // many load balancers do not verify it, and then nothing fails
			j.notice("certificate_expired", subject+" has expired, so clients that verify it cannot connect", next)
		case left <= 0:
			j.warning("certificate_expired", subject+" has expired, so new connections fail", next+"; do not restart any node before that")
		default:
			j.notice("certificate_expires", subject+" expires in "+describeTimeLeft(left), next)
		}
	}
}

func describeTimeLeft(left time.Duration) string {
	if days := int(left.Hours() / 24); days >= 2 {
		return fmt.Sprintf("%d days", days)
	}
	return left.String()
}
