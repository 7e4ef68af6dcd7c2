# Tests that repeat less often by default, or only with fixed seeds.
# Needs: redis-8.8 redis-cli

build_tally
named ./cluster "TestLimitHoldsUnderRandomFaults TestRequestsCountOnceUnderRandomFaults" -limit-schedules 12 -seeds 4
named ./server "TestWatchersMissNothing TestWatchersAreResetAfterGaps" -seeds 2
named ./peer "TestNotSentMeansNotSeen" -seeds 10
named ./fsm "TestAgainstTheModel TestReplicasAgree" -rapid.checks 1000
named ./watch "TestHubAgainstNaiveList" -rapid.checks 2000
named ./cmd/internal/serve "TestStrangersDoNotDisturbALoadedCluster TestStrangersDoNotDisturbClients" -strangers 10000
named ./redisapi "TestAgainstRedis" -seeds 6
named ./redisapi/internal/script "TestProgramsAgreeWithRedis" -programs 5000 -seed "$(first_seed)"
named ./examples "TestRedisClients" -kills 10
named ./cmd/tally/internal/bulk "TestExportAndImportAreInverse TestExportAndImportGiveTheSameState" -rapid.checks 500
named ./internal/draft "TestAgainstTheStateMachine" -rapid.checks 500
named ./storage "TestLogCacheAnswersAsTheLog" -rapid.checks 500
