# Tests that repeat less often by default, or only with fixed seeds.
# Needs: redis-8.8 redis-cli

build_tally
named ./cluster "TestLimitHoldsUnderRandomFaults TestRequestsCountOnceUnderRandomFaults" -limit-schedules 12 -seeds 4
named ./server "TestWatchersMissNothing TestWatchersAreResetAfterGaps" -seeds 2
named ./internal/replication/peer "TestNotSentMeansNotSeen" -seeds 10
named ./fsm "TestAgainstTheModel TestReplicasAgree" -rapid.checks 1000
named ./internal/events/watch "TestHubAgainstNaiveList" -rapid.checks 2000
named ./cmd/internal/serve "TestStrangersDoNotDisturbALoadedCluster TestStrangersDoNotDisturbClients" -strangers 10000
named ./internal/redisapi "TestAgainstRedis" -seeds 6
named ./internal/redisapi/internal/script "TestProgramsAgreeWithRedis" -programs 5000 -seed "$(first_seed)"
named ./examples "TestRedisClients" -kills 10
named ./cmd/tally/internal/bulk "TestExportAndImportAreInverse TestExportAndImportGiveTheSameState TestImportNeverDropsDoublesOrRenamesARow" -rapid.checks 500
named ./internal/state/draft "TestAgainstTheStateMachine" -rapid.checks 500
named ./internal/replication/storage "TestLogCacheAnswersAsTheLog" -rapid.checks 500
