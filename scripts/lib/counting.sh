# A client that counts while a test disturbs the cluster. It retries each write with its idempotency
# key until the write is acknowledged, so the responses must be 1, 2, 3 and so on. It needs steps.sh.
# shellcheck shell=bash disable=SC2154

start_counting() { # $1: a release, $2: the endpoints, with commas
  tar -x -f "$1"/tally_*_linux_*.tar.gz -C "$work" --wildcards --strip-components 1 --no-recursion '*/tally'
  count_at "$2"
  : >"$work/responses"
  count &
  counting=$!
}

# count_at gives the client new endpoints, also while it runs.
count_at() { # $1: the endpoints, with commas
  counted_endpoints=$1
  echo "$1" >"$work/endpoints"
}

count() {
  local number=0 response
  until [ -e "$work/enough" ]; do
    number=$((number + 1))
    until response=$("$work/tally" -e "$(<"$work/endpoints")" increase load writes --idempotency-key "write-$number" 2>"$work/refusal"); do
      sleep 0.1
    done
    echo "$response" >>"$work/responses"
    sleep 0.1 # leaves CPU time for the nodes
  done
}

# counting_continues waits until five more writes are acknowledged.
counting_continues() {
  await "writes are acknowledged" has_responses $(($(wc -l <"$work/responses") + 5))
}

has_responses() { [ "$(wc -l <"$work/responses")" -ge "$1" ]; }

# stop_counting checks the responses, and sets the variable "total" to their number.
stop_counting() {
  counting_continues
  touch "$work/enough"
  wait "$counting"
  total=$(wc -l <"$work/responses")
  quietly diff <(seq "$total") "$work/responses"
  all_nodes_have_total
}

all_nodes_have_total() {
  local endpoint
  for endpoint in ${counted_endpoints//,/ }; do
    quietly "$work/tally" -e "$endpoint" wait
    quietly curl --silent --show-error "http://$endpoint/v1/groups/load/counters"
    printed "{\"writes\":$total}"
  done
}
