# scripts/cluster.sh starts, kills, pauses and stops nodes, and refuses wrong arguments.
# Needs: curl

scripts/cluster_test.sh
