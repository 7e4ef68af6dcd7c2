package textfile

import (
	"fmt"
	"strings"
)

// ExplainSpaces adds to an error about a YAML file the first character that only looks like a space.
// It returns err itself if that is nil, or if there is no such character outside comments.
func ExplainSpaces(text []byte, err error) error {
	if err == nil {
		return nil
	}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if strings.HasPrefix(strings.TrimLeft(line, " -"), "\t") {
			return fmt.Errorf("%w; line %d is indented with a tab, but YAML needs spaces", err, i+1)
		}
		if strings.ContainsAny(line, "\u00a0\u2007\u202f") {
			return fmt.Errorf("%w; line %d has a no-break space, which YAML does not take for a space", err, i+1)
		}
	}
	return err
}
