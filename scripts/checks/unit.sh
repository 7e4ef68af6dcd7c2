# The product's Go tests that run in one process.

# The tests of the tools and examples take long to compile, and need large libraries of their own, such
# as esbuild. The check slow runs them.
tools="bench|examples|jepsen-lite|internal/testkit|httpapi/internal/tallyjs/bundle"
packages=$(go list -find ./... | grep -vE "^$(go list -m)/($tools)(/|\$)")

# Many tests wait for timers, so four packages fit two cores. After the timeout, which is for one
# package, Go names the tests that still run.
# The linker and the tests have small heaps, so rarer collections save time and cost little memory.
# shellcheck disable=SC2086 # packages are words
GOGC=400 go test -vet=off -p 4 -timeout 10m $packages | tee "$TEST_WORK/unit.out" && exit 0

# Thousands of lines can follow, so the final report repeats the failures.
grep -E -m 10 -A 4 '^ *--- FAIL|^panic: |^fatal error: ' "$TEST_WORK/unit.out" |
  grep -vE '^(ok|\?) ' >"$TEST_WORK/unit.summary"
exit 1
