# Clusters in virtual time, for a minute.

scripts/sim.sh --time 1m ${CI:+--seed 1000}
