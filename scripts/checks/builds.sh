# The files behind build tags, and the build that jepsen-lite tests, with hooks for faults.

packages=$(tagged_packages)
# shellcheck disable=SC2086 # folders are words
go vet -tags "$tags" $packages
named ./cluster "TestForgottenRequestsAreNotExecutedAgain TestEvictionScheduleNoticesLogOrder" -tags jepsen
