# Short runs of jepsen-lite, in which leaders are killed under a crowd, and while watchers are skipped.
# Needs: linux

go build -o "$TEST_WORK/jepsen-lite" ./jepsen-lite # go run would hide its exit code
until_decided "$(first_seed)" "$TEST_WORK/jepsen-lite" --out "$TEST_WORK/surge" \
  --time 5s --nemesis surge,kill-leader --together 1 --workload counter,retry
until_decided "$(first_seed)" "$TEST_WORK/jepsen-lite" --out "$TEST_WORK/surge" \
  --time 5s --interval 3s --audience --nemesis skip-watchers,kill-leader --together 1 --workload watch
