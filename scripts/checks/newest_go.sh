# The same as unit, with the newest release of Go, which the go command downloads.

export GOTOOLCHAIN=go1.27.3
go version
. scripts/checks/unit.sh
