# Clusters in virtual time, for a minute.

scripts/sim.sh --time 1m --seed "$(first_seed)000"
