# Clusters in virtual time, for half an hour.

scripts/sim.sh --time 30m
