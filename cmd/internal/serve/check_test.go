package serve

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// checkedFiles writes files into a new directory, which replaces $ in their texts.
func checkedFiles(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "$", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestCheckListsAllProblems(t *testing.T) {
	dir := checkedFiles(t, map[string]string{
		"config": "identity: jwt\njwt-secret-file: $/missing\nuser-rules-file: $/rules\nhistroy: 1h\nrequest-timeout: soon\n" +
			"user-reads-max: -1\nuser-calls-window: 0s\nadvertise-http-url: '%'",
		"rules": "- {groups: [a], may: [read, increase]}\n- {groups: ['{sub}:*'], may: [read]}",
	})
	code, stdout, stderr := run(t, []string{"TALLY_NOD_ID=n1"}, "--config", filepath.Join(dir, "config"), "--check")
	problems := strings.Split(stderr, "\n- ")[1:]
	wants := []string{"TALLY_NOD_ID", "histroy", "request-timeout", "advertised HTTP URL", "user-reads-max", "user-calls-window", "JWT secret", "line 1: the rule has no max", "line 2: with the pattern"}
	if code != exitUsage || stdout != "" || len(problems) != len(wants) {
		t.Fatalf("exit code %d, stdout %q, stderr %s", code, stdout, stderr)
	}
	for i, want := range wants {
		if !strings.Contains(problems[i], want) {
			t.Errorf("problem %d is %q, want %q", i, problems[i], want)
		}
	}
}

func TestCheckTouchesNeitherDataNorPorts(t *testing.T) {
	running, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer running.Close()
	dir := checkedFiles(t, map[string]string{"secret": strings.Repeat("s", 32), "rules": "- {groups: [a], may: [read]}"})
	data, archive := filepath.Join(dir, "data"), filepath.Join(dir, "archive")
	args := []string{"--check", "--data-dir", data, "--backup-to", archive, "--http-addr", running.Addr().String(), "--identity=jwt", "--jwt-secret-file", filepath.Join(dir, "secret")}
	for rules, want := range map[string]string{
		filepath.Join(dir, "rules"): "The settings are valid.\n",
		"":                          "The settings are valid.\nThere is no --user-rules-file, so tokens with the role user may do nothing, whatever their claims.\n",
	} {
		if code, stdout, stderr := run(t, nil, append(args, "--user-rules-file="+rules)...); code != exitOK || stdout != want || stderr != "" {
			t.Errorf("exit code %d, stdout %q, stderr %q", code, stdout, stderr)
		}
	}
	for _, path := range []string{data, archive} {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s was touched: %v", path, err)
		}
	}
}
