# Redis libraries count in Sentinel mode while the leader is handed over, frozen and killed.
# Needs: node npm django

npm_packages sdk/js
build_tally
named ./examples TestSentinelClients -v -timeout 20m -failover
