# A merge adds to the counters, once for each merge ID.
tally set merged views=5
printf '%s\n' group,key,value merged,views,10 >views.csv
tally import --merge --merge-id first views.csv
tally import --merge --merge-id first views.csv
[ "$(tally get merged views)" = 15 ]
tally import --merge --merge-id second views.csv
[ "$(tally get merged views)" = 25 ]

# A pipeline of thousands of Redis commands gets no error.
{
  printf 'AUTH %s\r\n' "$SERVICE_TOKEN"
  seq -f 'HINCRBY piped n %g' 5000
} | redis-cli -u "$REDIS" --pipe
[ "$(tally get piped n)" = 12502500 ]
