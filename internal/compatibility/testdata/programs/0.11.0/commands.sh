# Files from joins repeat their totals, and a pot is below its contributions because a part is spent.
import() { printf '%s\n' "$@" | tally import -; }

import group,key,value,tag p1,views,70,go p1,views,70,db p2,views,1,go p2,views,1,db
[ "$(tally get p2 views)" = 1 ]
import group,key,value,member_email t1,quota,500,a@example.org t1,quota,500,b@example.org
[ "$(tally get t1 quota)" = 500 ]
import group,key,user,value f1,pot,,40 f1,pot,ann,50 f1,pot,bob,30
[ "$(tally get f1 pot)" = 40 ]

# A long poll continues from a stored cursor. No cache may keep the response.
get() { curl -fsSi -H "Authorization: Bearer $TALLY_TOKEN" "$TALLY_ENDPOINTS/v1/groups/t1/$1"; }
cursor=$(get watch | sed -n 's/.*"cursor":"\([^"]*\)".*/\1/p')
tally increase t1 quota
get "watch?after=$cursor" | grep '"value":501'
get counters | grep -i '^cache-control:.*no-store'
