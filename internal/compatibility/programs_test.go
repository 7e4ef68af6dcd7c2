//go:build compatibility

package compatibility

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/internal/launch"
)

// programTimeout is long, because it includes compiling on a busy machine.
const programTimeout = 5 * time.Minute

// nodeFlags are the further flags of the node on which the programs of a release run.
var nodeFlags = map[string][]string{
	"0.19.0": {"--prefix-bytes-max", "limited:*:=4KiB", "--prefix-bytes-max", "limited:exempt:=0", "--refuse-while-loading", "--tolerate-slow-disk"},
	"0.20.0": {"--prefix-bytes-max", "limited:*:=4KiB"},
}

// TestPrograms compares behavior. testdata/programs has a folder for each release, with programs that
// were right for it, and fail unless they get what they expect. Each runs with the clients and the node
// of the checkout. Without -short, it first runs with those of its release, which proves that it was right.
func TestPrograms(t *testing.T) {
	t.Parallel()
	tally := build(t, checkout)
	each(t, releases(t), func(t *testing.T, release string) {
		version, _, _ := strings.Cut(filepath.Base(release), "-")
		programs, _ := filepath.Glob(absolute(t, "testdata/programs/"+version+"/*"))
		if len(programs) == 0 {
			t.Fatalf("testdata/programs/%s has no programs", version)
		}
		if !testing.Short() {
			t.Run("release", func(t *testing.T) { runPrograms(t, release, build(t, release), version, programs) })
		}
		t.Run("checkout", func(t *testing.T) { runPrograms(t, absolute(t, checkout), tally, version, programs) })
	})
}

// build builds tally from a tree, and returns its path.
func build(t *testing.T, tree string) string {
	tally := filepath.Join(t.TempDir(), "tally")
	run(t, tree, "go", "build", "-buildvcs=false", "-o", tally, "./cmd/tally")
	return tally
}

func runPrograms(t *testing.T, tree, tally, version string, programs []string) {
	environment := startNode(t, tree, tally, nodeFlags[version])
	interpreters := map[string][]string{
		".go":  {"go", "-C", tree, "run", "-buildvcs=false"},
		".mjs": {"node"},
		".py":  {"newest-python", "-B"},
		".sh":  {"bash", "-euxo", "pipefail"},
	}
	for _, program := range programs {
		t.Run(filepath.Base(program), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
			defer cancel()
			interpreter := interpreters[filepath.Ext(program)]
			cmd := exec.CommandContext(ctx, interpreter[0], append(interpreter[1:], program)...)
			cmd.Dir, cmd.Env, cmd.WaitDelay = t.TempDir(), environment, time.Second
			if output, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, output)
			}
		})
	}
}

// startNode starts a node that requires tokens, and returns the environment of the programs.
func startNode(t *testing.T, tree, tally string, flags []string) []string {
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("secret", 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	nodes, err := launch.Nodes(dir, 1, 0, tally, "serve")
	if err != nil {
		t.Fatal(err)
	}
	n := nodes[0]
	n.Command = append(n.Command, "--identity", "jwt", "--jwt-secret-file", secret, "--redis-addr", n.RedisAddr)
	n.Command = append(n.Command, flags...)
	// On a busy machine, the last request of a burst waits for long.
	n.Command = append(n.Command, "--request-timeout", "30s")
	environment := os.Environ()
	if tree != absolute(t, checkout) {
		// Up to 0.17.0, a node exits if a busy disk stalls for 2 s. Some programs start their own nodes.
		n.Command = append(n.Command, "--storage-timeout", "2m")
		environment = append(environment, "STORAGE_TIMEOUT=2m")
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Kill() })
	ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
	defer cancel()
	if err := n.AwaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	token := func(role string) string {
		return run(t, dir, tally, "token", "--secret-file", secret, "--user", "root", "--role", role)[0]
	}
	return append(environment,
		"PATH="+filepath.Dir(tally)+":"+os.Getenv("PATH"),
		"SDK="+filepath.Join(tree, "sdk/js/src/index.js"),
		"PYTHONPATH="+filepath.Join(tree, pythonClient),
		"REDIS=redis://"+n.RedisAddr,
		"TALLY_ENDPOINTS="+n.URL(),
		"TALLY_TIMEOUT=1m",
		"TALLY_TOKEN="+token("admin"),
		"SERVICE_TOKEN="+token("service"),
	)
}
