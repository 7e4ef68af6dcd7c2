# The Go tests that run in one process.

# Many tests wait for timers, so four packages fit two cores. After the timeout, which is for one
# package, Go names the tests that still run.
go test -vet=off -p 4 -timeout 10m ./...
