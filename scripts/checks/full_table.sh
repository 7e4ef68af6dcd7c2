# A node with a full state and a full idempotency table fits the memory limit of the Helm chart.
# Needs: linux

build_tally
named ./cmd/tally TestFullIdempotencyTableFitsTheChart -tags fulltable -timeout 20m -v
