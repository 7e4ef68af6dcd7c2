# An import sets values, and a repeated ID has its own exit code.
tally set post likes=50
printf '%s\n' group,key,user,value post,likes,ann,1 post,likes,bob,1 post,likes,,1 | tally import --totals -
[ "$(tally get post likes)" = 1 ]

tally increase post gifts --once gift --once-ttl 72h
code=0
tally increase post gifts --once gift || code=$?
[ $code = 7 ]
