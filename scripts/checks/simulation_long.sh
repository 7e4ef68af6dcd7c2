# Clusters in virtual time, for eight minutes.

scripts/sim.sh --time 8m
