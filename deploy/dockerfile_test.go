package deploy

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"tally/internal/testkit/need"
)

// The official images of Go do not download a newer toolchain, so an older image could not build.
func TestDockerfileUsesTheGoOfTheModule(t *testing.T) {
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(read(t, "../go.mod"))[1]
	if want := "FROM golang:" + version + " "; !strings.Contains(read(t, "../Dockerfile"), want) {
		t.Errorf("the Dockerfile lacks %q", want)
	}
}

func TestDockerfileReceivesAllPackages(t *testing.T) {
	need.Slow(t)
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f",
		"{{if and .Module .Module.Main}}{{slice .ImportPath (len .Module.Path)}}{{end}}", "../cmd/tally")
	packages, err := list.Output()
	if err != nil || len(packages) == 0 {
		t.Fatalf("go list printed %q: %v", packages, err)
	}
	rules := read(t, "../.dockerignore")
	for path := range strings.FieldsSeq(string(packages)) {
		if folder := strings.Split(path, "/")[1]; !strings.Contains(rules, "\n!"+folder+"\n") {
			t.Errorf("the program needs %s; add !%s to .dockerignore", path, folder)
		}
	}
}
