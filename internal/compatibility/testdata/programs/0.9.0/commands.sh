# A script relies on output and exit codes, and on the first word of Redis errors.
tally set shell seats=2
[ "$(tally decrease shell seats --min 0)" = 1 ]
if tally decrease shell seats=5 --min 0; then exit 1; fi
tally get shell -o json | grep '"seats": *1'
tally check | grep '^TALLY OK'
tally backup nightly
tally backup nightly
tally backup --check nightly
tally restore nightly --node-id n1 --data-dir restored

redis() { REDISCLI_AUTH=$TALLY_TOKEN redis-cli -u "$REDIS" "$@"; }
[ "$(redis HINCRBY shell seats 4)" = 5 ]
[[ $(redis HINCRBY shell seats many) = ERR* ]]

# A quoted idempotency key.
for _ in 1 2; do
  curl -fsS -X POST -H "Authorization: Bearer $TALLY_TOKEN" -H 'Idempotency-Key: "a"' \
    "$TALLY_ENDPOINTS/v1/groups/shell/counters/seats/increase" | grep '"value":6'
done
