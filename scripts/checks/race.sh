# The first tier's Go tests of the packages whose goroutines share state, with the race detector.
# Needs: linux gcc

# These tests compute for seconds on one goroutine. The race detector would
# slow them down, and find nothing that other tests do not show it.
without_race="TestOnce|TestOnceAgainstTheModel|TestOnceFindsMistakes|TestBytes|TestDeletedGroupsFreeTheirMemory"
without_race+="|TestRefusedBatchesKeepNoMemory|TestMemoryOfAUser|TestSearch"

# Only the race detector needs cgo, not the programs that tests build. By default it lets each
# process sleep for a second before it exits, and the tests start hundreds.
environment="env CGO_ENABLED=0 GORACE=atexit_sleep_ms=0"
packages=$(concurrent_packages)

# shellcheck disable=SC2086 # packages are words
CGO_ENABLED=1 go test -vet=off -race -count 1 -exec "$environment" -p 3 -timeout 60m -skip "^($without_race)\$" $packages

# These tests look for races. The first tier leaves them out only because they sync often.
CGO_ENABLED=1 named ./internal/replication/storage "TestWALUnderConcurrentUse TestDeletedEntriesAreNotFound TestAppendsDoNotWaitForTheList" \
  -race -exec "$environment"
