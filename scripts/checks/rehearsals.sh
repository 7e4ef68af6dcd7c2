# The manual's procedures for a bad day work on the cluster of the production checklist.
# Needs: linux root npm curl ip pgrep weed openssl
# Needs for long: systemd-nspawn debian-system ssh-keygen

build_release
# This build of the node can be given a wrong clock.
go build -tags jepsen,productlimits -o "$TEST_WORK/skewed-node" ./cmd/node
scripts/rehearsal_test.sh "$release" "$TEST_WORK/skewed-node"
