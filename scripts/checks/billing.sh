# An example copies usage into PostgreSQL while it, the leader and the cluster are killed.
# Needs: postgresql

TEST_TIER=all go -C examples/billing test -vet=all -count 1 .
