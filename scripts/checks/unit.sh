# The Go tests that run in one process.

go test -vet=off -p 4 -timeout 20m ./... # many tests wait for timers, so four packages fit two cores
