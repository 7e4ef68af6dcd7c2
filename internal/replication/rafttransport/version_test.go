package rafttransport_test

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

// reviewedVersion is the version of hashicorp/raft whose internals this package relies on.
const reviewedVersion = "v1.7.3"

const upgradeChecklist = `Compare the two versions of the library:
  - replication.go with pipeline.go and sender.go: when a pipeline starts and ends, how
    pipelineDecode treats errors and rejections, and which replies renew the lease.
  - raft.go with workarounds.go: is each workaround still needed, and still safe?
  - commands.go and log.go with encoding.go and check.go: a new field would be dropped.
  - net_transport.go with library.go: deadlines, and the bytes that older nodes expect.
  - its calls of the log store with cluster/internal/asynclog.
Run "scripts/test.sh long". Then change reviewedVersion, and all that "git grep" finds for it.`

func TestRaftVersion(t *testing.T) {
	module, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	// This also finds a replace directive.
	got := regexp.MustCompile(`github\.com/hashicorp/raft \S+`).FindAllString(string(module), -1)
	if !slices.Equal(got, []string{"github.com/hashicorp/raft " + reviewedVersion}) {
		t.Errorf("go.mod has %q, but this package relies on the internals of %s.\n%s", got, reviewedVersion, upgradeChecklist)
	}
}
