# A file has a column user that is only a remark, and a rate limiter runs its script.
printf '%s\n' group,key,value,user quota,calls,17,ann | tally import -
[ "$(tally get quota calls)" = 17 ]
tally export --prefix quota | grep '^quota,calls,17'

redis() { REDISCLI_AUTH=$TALLY_TOKEN redis-cli -u "$REDIS" "$@"; }
script='local n = redis.call("INCRBY", KEYS[1], ARGV[1]); redis.call("EXPIRE", KEYS[1], 600); return n'
[ "$(redis EVAL "$script" 1 limit 3)" = 3 ]
[ "$(redis TTL limit)" -gt 0 ]
