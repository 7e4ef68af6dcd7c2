package sdk_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tally/counter"
)

// These tests read the clients' sources, so that they need neither Node.js nor Python. JavaScript sends
// every option that it accepts, and the Python tests check that each keyword argument is sent.

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// javaScriptList returns the strings in the list that follows a label, including those of the constants
// that it names.
func javaScriptList(t *testing.T, source, label string) (list []string) {
	t.Helper()
	found := regexp.MustCompile(`(?m)^ *` + label + ` (.*)$`).FindStringSubmatch(source)
	if found == nil {
		t.Fatalf("no line begins with %q", label)
	}
	for _, item := range regexp.MustCompile(`'(\w+)'|[A-Z_]{2,}`).FindAllStringSubmatch(found[1], -1) {
		if item[1] != "" {
			list = append(list, item[1])
		} else {
			list = append(list, javaScriptList(t, source, "const "+item[0]+" =")...)
		}
	}
	return list
}

func TestJavaScriptHasEveryOption(t *testing.T) {
	const fields, types = "js/src/requests/advice.js", "js/types/index.d.ts"
	for _, info := range counter.AllKinds() {
		if info.Kind == counter.Once { // it is an option of a whole call
			continue
		}
		call := regexp.MustCompile(`-.`).ReplaceAllStringFunc(info.Word, func(s string) string { return strings.ToUpper(s[1:]) })
		if info.EndsHold {
			call += "Hold"
		}
		accepted := javaScriptList(t, read(t, fields), call+":")
		for _, name := range info.Kind.Options() {
			if !slices.Contains(accepted, name) {
				t.Errorf("%s refuses the option %s of %s; add it to FIELDS", fields, name, call)
			}
		}
	}
	for _, name := range counter.Kind(0).Options() {
		if !strings.Contains(read(t, types), "\n  "+name+"?: ") {
			t.Errorf("%s does not declare the option %s", types, name)
		}
	}
}

func TestPythonHasEveryOption(t *testing.T) {
	for _, path := range []string{"python/tally_sdk/_client.py", "python/tally_sdk/_async_client.py"} {
		for _, kind := range []counter.Kind{counter.Set, counter.Increase, counter.Decrease} { // the others need batch
			parameters := regexp.MustCompile(`(?s)def ` + kind.String() + `\(.*?\) ->`).FindString(read(t, path))
			for _, name := range kind.Options() {
				parameter := strings.ToLower(regexp.MustCompile(`[A-Z]`).ReplaceAllString(name, "_$0"))
				if name != "hold" && !strings.Contains(parameters, " "+parameter+": ") { // only batch can end a hold
					t.Errorf("%s in %s lacks the keyword argument %s", kind, path, parameter)
				}
			}
		}
	}
}
