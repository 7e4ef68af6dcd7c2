# Each fuzz target runs for a second. Go's fuzzer divides its work by time, so runs with one seed still differ.

export TEST_TIER=all

fuzz() { # $1: target, $2: folder
  local output
  # By default, the fuzzer may shrink one new input for a minute, which would leave no time to try others.
  output=$(cd "$2" && GODEBUG=fuzzseed=$(first_seed) "$program" -test.run '^$' -test.fuzz "^$1\$" \
    -test.fuzztime "${fuzz_time:-1s}" -test.fuzzminimizetime 10x -test.parallel 1 -test.fuzzcachedir "$TEST_WORK/inputs/$2" 2>&1) &&
    { echo "$1: $(grep '^fuzz: ' <<<"$output" | tail -n 1)"; return; }
  echo "in $2: $output"
  return 1
}

program=$TEST_WORK/fuzz.test failed=0
folders=$(folders_with '^func Fuzz')
for folder in $folders; do
  # Each package is built once, for all of its targets. Only this module is instrumented: with -fuzz,
  # the go command would compile all libraries again.
  go test -vet=off -c -gcflags ./...=-d=libfuzzer -o "$program" "$folder"
  targets=$(cd "$folder" && "$program" -test.list '^Fuzz' | grep .)
  for target in $targets; do
    fuzz "$target" "$folder" || failed=1
  done
done
exit $failed
