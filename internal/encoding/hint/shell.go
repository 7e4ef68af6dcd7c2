package hint

import (
	"regexp"
	"strings"
)

var plainShellWord = regexp.MustCompile(`^[\w/.][\w/.:@+-]*$`)

// ShellWord quotes a path for a command that the user may paste.
func ShellWord(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	if plainShellWord.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
