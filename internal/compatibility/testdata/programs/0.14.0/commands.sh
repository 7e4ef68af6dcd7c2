# A merge with few IDs still counts once.
printf '%s\n' group,key,value lean,views,10 >views.csv
tally import --merge --low-memory views.csv
tally import --merge --low-memory views.csv
[ "$(tally get lean views)" = 10 ]

# Gifts add up, and a user keeps their newer vote.
printf '%s\n' group,key,user,value show,gifts,ann,5 show,yes,ann,1 >new.csv
printf '%s\n' group,key,user,value show,gifts,ann,3 show,no,ann,1 show,no,bob,1 >old.csv
tally import new.csv
tally import --merge --sums gifts --exclusive yes,no old.csv
[ "$(tally get show gifts) $(tally get show yes) $(tally get show no)" = '8 1 1' ]
