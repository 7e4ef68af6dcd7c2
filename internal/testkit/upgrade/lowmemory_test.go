//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// givers fill several batches. --low-memory stores only an ID for each batch, so the checkout must
// know how the release has divided the file.
const givers = 120

// hasLowMemory reports whether a build is one of 0.14.0 to 0.24.0.
func hasLowMemory(t *testing.T, build string) bool {
	return strings.Contains(output(t, build, "import", "--help"), "--low-memory")
}

// mergeLowMemory adds views and gifts to a group, if the build has --low-memory.
func (c *cluster) mergeLowMemory(build, name string) {
	c.t.Helper()
	if hasLowMemory(c.t, build) {
		c.tally(build, append(c.leanArguments(name), "--low-memory")...)
	}
}

func (c *cluster) leanArguments(name string) []string {
	text := fmt.Appendf(nil, "group,key,user,value\nlean-%s,views,,10\n", name)
	for giver := range givers {
		text = fmt.Appendf(text, "lean-%s,gifts,user%d,1\n", name, giver)
	}
	file := filepath.Join(c.t.TempDir(), "merge.csv")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return []string{"import", "--merge", "--merge-id", "lean-" + name, "--sums", "gifts,views", file}
}

// wantMergedLowMemory checks that the checkout recognizes the batches that a release has merged.
func (c *cluster) wantMergedLowMemory(release string, names ...string) {
	c.t.Helper()
	if !hasLowMemory(c.t, release) {
		return
	}
	for _, name := range names {
		c.repeatMerge(release, c.leanArguments(name)...)
		got, err := c.client.Get(c.t.Context(), "lean-"+name)
		if err != nil || got.Value("views") != 10 || got.Value("gifts") != givers {
			c.t.Errorf("after a repeated merge, lean-%s has %v, %v; want 10 views and %d gifts", name, got.Counters, err, givers)
		}
	}
}
