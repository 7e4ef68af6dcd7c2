package cluster

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// failAtShutdown makes a pending future fail with raft.ErrRaftShutdown once stopped is closed. Call
// it before future.Error. It does nothing and reports false for a future that Raft returned already
// completed.
//
// The library never answers proposals that are still queued when it shuts down
// (hashicorp/raft#498). Its futures have an exported field for this case, ShutdownCh,
// which only Error reads. The library leaves it nil in the futures of Apply.
func failAtShutdown(future raft.Future, stopped chan struct{}) bool {
	value := reflect.ValueOf(future)
	if value.Kind() != reflect.Pointer || value.Elem().Kind() != reflect.Struct {
		return false
	}
	field := value.Elem().FieldByName("ShutdownCh")
	if !field.IsValid() {
		return false
	}
	shutdownCh, ok := field.Addr().Interface().(*chan struct{})
	if ok {
		*shutdownCh = stopped
	}
	return ok
}
