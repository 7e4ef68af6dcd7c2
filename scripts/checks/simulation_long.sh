# Clusters in virtual time, for eight minutes.

scripts/sim.sh --time 8m --seed "$(first_seed)000"
