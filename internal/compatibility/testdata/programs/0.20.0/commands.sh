# A job finds out that its import overwrites a counter with an open hold. The import still succeeds.
tally increase item stock=2 --hold cart --ttl 10m
printf '%s\n' group,key,user,value item,stock,,50 >stock.csv
tally import --dry-run stock.csv 2>warnings
grep 'open holds' warnings
[ "$(tally get item stock)" = 2 ]
tally import stock.csv 2>warnings
grep 'open holds' warnings
[ "$(tally get item stock)" = 50 ]
