package command

import (
	"io"
	"os"
	"path/filepath"
	"strings"
)

// The limits of OutputTail.
const (
	tailLinesMax = 30
	tailBytesMax = 8 << 10
)

// OutputTail returns the end of the command's output. The error wraps os.ErrNotExist if the run in
// dir had no command.
func OutputTail(dir string) (string, error) {
	file, err := os.Open(filepath.Join(dir, LogFile))
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	tail, err := io.ReadAll(io.NewSectionReader(file, max(0, info.Size()-tailBytesMax), tailBytesMax))
	lines := strings.Split(strings.TrimRight(string(tail), "\n"), "\n")
	lines = lines[max(0, len(lines)-tailLinesMax):]
	return strings.ToValidUTF8(strings.Join(lines, "\n"), "?"), err
}
