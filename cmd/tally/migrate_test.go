package main

import (
	"strings"
	"testing"

	"tally/server"
)

// TestMigrationDocument checks the rows, because the plain format prints nothing else.
func TestMigrationDocument(t *testing.T) {
	var r server.Recovery
	r.Contents.ClusterID, r.Survivor.ClusterID = "new", "old"
	for _, dryRun := range []bool{false, true} {
		rows := make(map[string]string)
		for _, row := range migrationDocument(t.TempDir(), &r, dryRun).rows {
			rows[row[0]] += row[1]
		}
		if _, found := rows["cluster"]; found == dryRun || rows["old cluster"] != "old" {
			t.Errorf("dry run %t: want the old cluster, and a new one only if it was made; got %q", dryRun, rows)
		}
		if strings.Contains(rows["next"], "tally set-aside") == dryRun {
			t.Errorf("dry run %t: want the next steps only after a migration; got %q", dryRun, rows)
		}
	}
}
