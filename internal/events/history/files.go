package history

import (
	"context"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/system/stall"
)

// readTimeout is how long a read of a file may take. Its caller can then try another node.
const readTimeout = 2 * time.Second

// timedFiles makes a read fail if it hangs.
type timedFiles struct {
	storage.Files
	hung *stall.Guard
}

// Read implements storage.Files.
func (f timedFiles) Read(name string, offset, length int64) ([]byte, error) {
	return stall.Call(context.Background(), f.hung, name, readTimeout, func() ([]byte, error) {
		return f.Files.Read(name, offset, length)
	})
}
