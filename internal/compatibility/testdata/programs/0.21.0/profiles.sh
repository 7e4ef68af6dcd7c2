# A job collects profiles with the parameters of Go's net/http/pprof.
profile() { curl -fsS -H "Authorization: Bearer $TALLY_TOKEN" "$TALLY_ENDPOINTS/debug/pprof/$1"; }
profile 'goroutine?debug=2' >stacks
grep -q '^goroutine [0-9]* \[running\]:$' stacks
profile 'heap?debug=1' >heap.txt
grep -q '^heap profile: ' heap.txt
profile 'heap?gc=1' >heap.pprof
gzip -t <heap.pprof
