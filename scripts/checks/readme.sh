# Three real nodes do what the README shows: count, wake a long poll, and survive a kill.

scripts/cluster_test.sh readme
