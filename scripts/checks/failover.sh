# Redis libraries count in Sentinel mode while the leader is handed over, frozen and killed.
# Needs: node npm django predis

npm_packages sdk/js
build_tally
named ./examples "TestSentinelClients TestPredis" -v -timeout 20m -failover
