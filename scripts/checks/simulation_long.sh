# Clusters in virtual time, for ten minutes.

scripts/sim.sh --time 10m
