# Each change of a backlog arrives once, also if the consumer stops inside a page.
{ echo group,key,value; seq -f 'pages:sh:%g,n,1' 3000; } >rows.csv
tally import rows.csv
tally watch --prefix pages:sh: --after 0 --cursor-file cursor --count 1500 >events
tally watch --prefix pages:sh: --cursor-file cursor --count 1500 >>events
[ "$(grep -oE 'pages:sh:[0-9]+' events | sort -u | wc -l)" -eq 3000 ]

# A caller without a client gets one batch of the import at a time.
curl --fail --silent --header "Authorization: Bearer $TALLY_TOKEN" "$TALLY_ENDPOINTS/v1/watch?prefix=pages:sh:&cursor=0" >page
[ "$(grep -o '"group"' page | wc -l)" -eq 1000 ]

# A report ends, even without traffic or groups.
tally top --once --interval 10ms --prefix pages:sh: --output json | grep '"watched"'
tally top --once --interval 10ms --prefix pages:none --output json | grep '"watched": 0'
