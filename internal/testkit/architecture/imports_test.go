// Package architecture checks the dependencies between the packages of this repository.
package architecture

import (
	"cmp"
	"errors"
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// rule says what the packages in a folder may import, in addition to the standard library
// and to packages in the same folder. The words are folders of this repository, and:
//
//	raft     hashicorp/raft with its log stores
//	echo     labstack/echo
//	modules  all other modules
type rule struct{ folder, imports string }

// rules has lower layers first. The first rule that matches a package applies.
func rules() []rule {
	const parts = "counter fsm internal/replication/storage internal/replication/peer internal/replication/rafttransport internal/overload/ratelimit cluster internal/events/watch internal/access/identity internal/access/service httpapi internal/redisapi"
	const clusterBase = "counter fsm internal/replication/peer raft modules cluster/internal/raftnode cluster/internal/message"
	return []rule{
		{"internal/encoding/timetext", ""},
		{"counter", "internal/encoding/timetext"},
		{"internal/state/arithmetic", "counter"},
		{"internal/monitoring/health", "counter"},
		{"internal/state/query", "counter modules internal/encoding/wire"},
		{"internal/events/live", "counter modules internal/overload/admission internal/state/query"},
		{"internal/system/nonblock", ""},
		{"internal/system/hangup", "modules"},
		{"internal/monitoring/inspect", "counter"},
		{"internal/state/quota", "counter internal/monitoring/inspect"},
		{"internal/monitoring/traffic", "counter"},
		{"fsm", "counter internal/state/arithmetic raft modules internal/state/query internal/encoding/wire internal/monitoring/inspect internal/state/quota"},
		{"internal/replication/logentry", "raft"},
		{"internal/system/filemode", ""},
		{"internal/encoding/textfile", "modules"},
		{"internal/monitoring/metric", "modules"},
		{"internal/encoding/wire", ""},
		{"internal/replication/deadline", ""},
		{"internal/state/draft", "counter internal/state/arithmetic"},
		{"internal/overload/connlimit", "modules internal/overload/admission"},
		{"internal/overload/admission", "counter modules internal/monitoring/metric"},
		{"internal/replication/storage", "raft modules internal/replication/logentry internal/system/filemode internal/monitoring/metric"},
		{"internal/events/packed", "counter internal/encoding/wire"},
		{"internal/events/history", "counter internal/replication/storage modules internal/replication/deadline internal/monitoring/metric internal/events/packed internal/encoding/wire"},
		{"internal/system/stall", ""},
		{"internal/backup/objstore", "modules internal/system/stall"},
		{"internal/backup/archive", "counter fsm raft modules internal/backup/objstore internal/replication/logentry internal/monitoring/metric internal/encoding/timetext"},
		{"internal/system/tlsfiles", "modules internal/system/filemode internal/monitoring/metric internal/system/stall internal/encoding/textfile"},
		{"internal/replication/peer", "modules internal/replication/deadline internal/system/tlsfiles internal/overload/connlimit internal/encoding/wire internal/monitoring/metric"},
		{"internal/replication/rafttransport", "internal/replication/peer raft modules internal/replication/deadline internal/replication/logentry internal/encoding/wire"},
		{"internal/overload/ratelimit", ""},
		{"cluster/internal/asynclog", "raft"},
		{"cluster/internal/raftnode", "counter fsm raft internal/replication/deadline"},
		{"cluster/internal/logtime", "counter modules"},
		{"cluster/internal/limits", "counter internal/overload/ratelimit modules"},
		{"cluster/internal/message", "counter fsm internal/replication/peer internal/encoding/wire internal/state/draft cluster/internal/limits"},
		{"cluster/internal/reads", clusterBase + " internal/overload/admission cluster/internal/limits"},
		{"cluster/internal/writes", clusterBase + " internal/overload/admission internal/state/quota cluster/internal/limits cluster/internal/logtime"},
		{"cluster/internal/transactions", clusterBase + " internal/state/draft cluster/internal/logtime cluster/internal/writes"},
		{"cluster/internal/olddata", clusterBase + " internal/replication/storage"},
		{"cluster/internal/status", clusterBase + " cluster/internal/logtime"},
		{"cluster/internal/compaction", clusterBase + " internal/replication/storage cluster/internal/status"},
		{"cluster/internal/members", clusterBase + " internal/replication/storage cluster/internal/olddata cluster/internal/status"},
		{"cluster", "internal/overload/admission counter fsm internal/replication/storage internal/replication/peer internal/replication/rafttransport internal/overload/ratelimit raft modules internal/system/hangup internal/replication/deadline internal/state/query internal/system/tlsfiles internal/encoding/wire internal/monitoring/metric internal/state/draft internal/monitoring/inspect internal/state/quota"},
		{"internal/events/watch", "counter modules internal/overload/admission internal/events/live internal/events/packed internal/state/query internal/encoding/wire"},
		{"internal/access/identity", "counter modules internal/encoding/timetext internal/system/filemode internal/encoding/textfile"},
		{"internal/encoding/hint", ""},
		{"internal/encoding/opjson", "counter modules internal/encoding/hint"},
		{"internal/access/backend", "counter internal/events/watch modules internal/state/query internal/state/draft"},
		{"internal/overload/cpushare", ""},
		{"internal/overload/bucket", ""},
		{"internal/access/service", "counter internal/access/identity internal/events/watch modules internal/overload/admission internal/overload/bucket internal/overload/cpushare internal/access/backend internal/state/query internal/events/live internal/encoding/hint internal/state/draft internal/monitoring/traffic"},
		{"docs", ""},
		{"sdk", ""},
		{"console", "sdk"},
		{"httpapi/internal/tallyjs/bundle", "modules"},
		{"httpapi/internal/tallyjs", "modules"},
		{"httpapi", "counter internal/access/identity internal/events/watch internal/access/service internal/overload/admission internal/overload/bucket internal/access/backend docs console httpapi/internal/tallyjs echo modules internal/encoding/opjson internal/state/query internal/events/live internal/system/nonblock internal/encoding/hint internal/system/tlsfiles internal/overload/connlimit internal/monitoring/metric internal/encoding/textfile internal/encoding/timetext internal/monitoring/inspect internal/monitoring/traffic"},
		{"internal/redisapi", "counter internal/access/identity internal/access/service internal/overload/admission internal/access/backend modules internal/state/arithmetic internal/overload/connlimit internal/state/draft internal/system/hangup internal/system/nonblock internal/encoding/hint internal/encoding/wire internal/monitoring/traffic internal/overload/bucket"},
		{"server/servertest", "server client counter"},
		{"server", parts + " internal/monitoring/health raft modules internal/replication/deadline internal/system/nonblock internal/overload/admission internal/overload/cpushare internal/access/backend internal/backup/archive internal/backup/objstore internal/system/stall internal/events/history internal/monitoring/metric internal/system/tlsfiles internal/overload/connlimit internal/monitoring/inspect internal/system/filemode internal/monitoring/traffic internal/state/quota"},
		{"client", "counter modules internal/encoding/opjson internal/encoding/textfile internal/monitoring/inspect"},
		{"cmd/tally/internal/migrate", "counter fsm internal/replication/storage cluster server internal/encoding/wire raft modules"},
		{"cmd/tally/internal/bulk", "counter fsm client raft modules internal/encoding/opjson internal/encoding/textfile internal/encoding/hint internal/encoding/timetext"},
		{"cmd", "counter fsm internal/replication/storage client internal/monitoring/health internal/encoding/opjson internal/access/identity server internal/backup/archive internal/backup/objstore internal/system/stall internal/system/certs internal/launch internal/launch/load internal/launch/readyz internal/system/tlsfiles modules internal/encoding/textfile internal/encoding/hint internal/encoding/timetext internal/monitoring/inspect internal/system/filemode"},

		// Not in the node.
		{"internal/system/certs", "counter"},
		{"internal/launch/load", "modules"},
		{"internal/launch/readyz", ""},
		{"internal/launch", "internal/launch/readyz"},
		{"internal/testkit/admissiontest", "internal/overload/admission"},
		{"internal/testkit/apidoc", "modules"},
		{"internal/testkit/await", ""},
		{"internal/testkit/backendtest", "counter"},
		{"internal/testkit/s3test", ""},
		{"internal/testkit/slowdisk", "modules"},
		{"internal/testkit/need", ""},
		{"internal/testkit/manual", ""},
		{"internal/testkit/recipetest", "internal/testkit/manual"},
		{"internal/testkit/metrictest", "modules"},
		{"internal/testkit/pipenet", "internal/replication/peer"},
		{"internal/testkit/peertest", "internal/replication/peer internal/testkit/pipenet modules"},
		{"internal/testkit/memdisk", "internal/replication/storage raft"},
		{"internal/testkit/clustertest", parts + " server internal/system/certs internal/testkit/pipenet internal/testkit/memdisk raft modules"},
		{"jepsen-lite/internal/sim", parts + " server internal/testkit/clustertest internal/testkit/memdisk internal/testkit/pipenet jepsen-lite raft modules"},
		{"jepsen-lite/internal/shipped", "counter client internal/launch internal/launch/readyz jepsen-lite"},
		{"jepsen-lite", "counter fsm internal/system/certs internal/launch internal/launch/load internal/testkit/s3test internal/testkit/slowdisk raft modules"},
		{"examples", "counter client"},
		{"bench", "counter client internal/access/identity internal/system/certs internal/launch internal/launch/load internal/testkit/s3test internal/testkit/slowdisk modules"},
	}
}

func TestPackagesImportOnlyWhatTheyMay(t *testing.T) {
	const root = "../../.."
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || path == root {
			return err
		}
		_, err = os.Stat(filepath.Join(path, "go.mod"))
		if otherModule := err == nil; otherModule || entry.Name() == "node_modules" || entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		// Without build tags and tests: those may import more.
		pkg, err := build.ImportDir(path, 0)
		if errors.As(err, new(*build.NoGoError)) {
			return nil
		}
		if err != nil {
			return err
		}
		folder, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		check(t, filepath.ToSlash(folder), pkg.Imports)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func check(t *testing.T, folder string, imports []string) {
	t.Helper()
	const place = "rules() in internal/testkit/architecture/imports_test.go"
	at := slices.IndexFunc(rules(), func(r rule) bool { return within(folder, r.folder) })
	if at < 0 && len(imports) > 0 {
		t.Errorf("no rule says what %s may import; add one to %s", folder, place)
		return
	}
	for _, imported := range imports {
		if rule := rules()[at]; !rule.allows(wordOf(imported)) {
			t.Errorf("%s imports %s. In addition to the standard library, %s may import only: %s. Move the code, or change %s.",
				folder, imported, rule.folder, cmp.Or(rule.imports, "nothing"), place)
		}
	}
}

func (r rule) allows(word string) bool {
	return word == "" || within(word, r.folder) ||
		slices.ContainsFunc(strings.Fields(r.imports), func(allowed string) bool { return within(word, allowed) })
}

func within(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }

// wordOf returns the word for an imported package in the rules, empty for the standard
// library.
func wordOf(imported string) string {
	first, _, _ := strings.Cut(imported, "/")
	folder, isHere := strings.CutPrefix(imported, "tally/")
	switch {
	case isHere:
		return folder
	case !strings.Contains(first, "."):
		return ""
	case strings.HasPrefix(imported, "github.com/hashicorp/raft"):
		return "raft"
	case strings.HasPrefix(imported, "github.com/labstack/echo"):
		return "echo"
	}
	return "modules"
}
