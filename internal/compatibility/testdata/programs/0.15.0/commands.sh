# A job reads the date on which it must renew a certificate.
tally certs tls --nodes n1 --output json >certificates.json
grep -E '"expires": "[0-9]{4}-' certificates.json

# A deadline in the past succeeds, and its note stays out of the output.
tally increase outdated n --ttl 2020-01-01T00:00:00Z >value 2>note
grep 'is in the past' note
[ "$(cat value)" = 1 ]

# HAProxy's default check finds a ready node.
curl --fail --silent --request OPTIONS "$TALLY_ENDPOINTS/readyz"
