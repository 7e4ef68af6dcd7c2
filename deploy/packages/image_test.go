package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func TestDockerfileHasTheConfigOfTheRelease(t *testing.T) {
	_, lastStage, _ := strings.Cut(dockerfile(t), "\nFROM scratch\nCOPY --from=build /image/ /\n")
	var got v1.Config
	for line := range strings.Lines(lastStage) {
		var err error
		switch instruction, argument, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
		case "USER":
			got.User = argument
		case "ENV":
			got.Env = append(got.Env, argument)
		case "EXPOSE":
			got.ExposedPorts = setOf(argument)
		case "VOLUME":
			got.Volumes = setOf(argument)
		case "STOPSIGNAL":
			got.StopSignal = argument
		case "ENTRYPOINT":
			err = json.Unmarshal([]byte(argument), &got.Entrypoint)
		case "CMD":
			err = json.Unmarshal([]byte(argument), &got.Cmd)
		case "", "#":
		default:
			t.Errorf("the release's image has nothing like: %s", line)
		}
		if err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
	if want := imageConfig(); !reflect.DeepEqual(got, want) {
		t.Errorf("the Dockerfile has\n%+v\nbut a release has\n%+v", got, want)
	}
}

func TestDockerfileHasTheFilesOfTheRelease(t *testing.T) {
	var want []string
	for _, file := range imageFiles(nil) {
		options := fmt.Sprintf("-m %o", file.mode)
		if file.owner != 0 {
			options += fmt.Sprintf(" -o %d -g %[1]d", file.owner)
		}
		source := "/" + path.Base(file.name)
		switch {
		case strings.HasSuffix(file.name, "/"):
			want = append(want, fmt.Sprintf("install -d %s %s", options, path.Clean(file.name)))
			continue
		case path.Ext(file.name) == ".crt": // from the base image
			source = "/" + file.name
		case file.content != nil:
			want = append(want, fmt.Sprintf("echo '%s' >%s", strings.TrimSpace(string(file.content)), source))
		}
		want = append(want, fmt.Sprintf("install -D %s %s %s", options, source, file.name))
	}

	_, script, _ := strings.Cut(dockerfile(t), "\nWORKDIR /image\nRUN ")
	script, _, _ = strings.Cut(script, "\n\nFROM ")
	got := strings.Split(script, " && \\\n    ")
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the Dockerfile runs\n%s\n\nbut the files of a release need\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func dockerfile(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func setOf(words string) map[string]struct{} {
	set := map[string]struct{}{}
	for word := range strings.FieldsSeq(words) {
		set[word] = struct{}{}
	}
	return set
}
