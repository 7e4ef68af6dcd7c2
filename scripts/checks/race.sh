# All Go tests, the slow ones too, of the packages whose goroutines share state, with the race detector.
# Needs: linux gcc weed redis-cli redis-8.8

export TEST_TIER=all
build_tally

# These tests compute for seconds on one goroutine. The race detector would
# slow them down, and find nothing that other tests do not show it.
without_race="TestOnce|TestOnceAgainstTheModel|TestOnceFindsMistakes|TestBytes|TestDeletedGroupsFreeTheirMemory"
without_race+="|TestRefusedBatchesKeepNoMemory|TestMemoryOfAUser"
# This one builds a program, for which another Go would compile the libraries again.
without_race+="|TestProgramInManual"

# Only the race detector needs cgo, not the programs that tests build. By default it lets each
# process sleep for a second before it exits, and the tests start hundreds.
environment="env CGO_ENABLED=0 GORACE=atexit_sleep_ms=0"
packages=$(concurrent_packages)
(
  # With Go 1.26, the race detector itself crashes when timers in virtual time fire on two threads at
  # once: https://go.dev/issue/78156
  use_newest_go
  # shellcheck disable=SC2086 # packages are words
  CGO_ENABLED=1 go test -vet=off -race -count 1 -exec "$environment" -p 3 -timeout 30m -skip "^($without_race)\$" $packages
)

# Some tests skip themselves above, for a harmless race of the Raft library.
tests=$(awk -F '[ (]' '/^func / { name = $2 } /^\t+skipLibraryRace\(t\)/ { printf "%s|", name }' cluster/*_test.go)$without_race
packages=$(folders_with "^func ($tests)\(")
# shellcheck disable=SC2086 # folders are words
go test -vet=off -count 1 -run "^($tests)\$" $packages
