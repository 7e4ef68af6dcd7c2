# Searches longer sequences of stops, restores and cuts for a break of the laws of a node's life.

named ./cluster/internal/lifecycle TestSearch -timeout 60m -depth 3
