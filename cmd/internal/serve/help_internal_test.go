package serve

import (
	"strings"
	"testing"
)

func TestSizesInTheHelpHaveUnits(t *testing.T) {
	settings := defaultSettings()
	groups := settings.flagGroups()
	flags := flagSet(groups)
	text := strings.Join(strings.Fields(fullHelp(groups)), " ")
	for _, want := range []string{"--watch-bytes-max size", "(default 64MiB)", "(default 512MiB)"} {
		if !strings.Contains(text, want) {
			t.Errorf("the help lacks %q", want)
		}
	}
	if got := flags.Lookup("watch-bytes-max").DefValue; got != "67108864" {
		t.Errorf("the help has changed the flag's default to %s", got)
	}
}
