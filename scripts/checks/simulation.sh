# Clusters in virtual time, for three minutes.

scripts/sim.sh --time 3m ${CI:+--seed 1000}
