# The Go tests that run in one process.

# Many tests wait for timers, so four packages fit two cores. After the timeout, which is for one
# package, Go names the tests that still run.
# The linker and the tests have small heaps, so rarer collections save time and cost little memory.
GOGC=400 go test -vet=off -p 4 -timeout 10m ./...
