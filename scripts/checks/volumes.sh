# Nodes on real ext4 and XFS volumes that are frozen, full, or out of inodes.
# Needs: linux root mount fsfreeze mkfs.ext4 mkfs.xfs

build_tally
TEST_TIER=all go test -vet=off -count 1 -tags volumes -timeout 20m -run '^TestVolume' ./cmd/internal/serve
