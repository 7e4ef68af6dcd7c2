package raftnode

import "github.com/hashicorp/raft"

// Reload changes Raft's configuration. It keeps concurrent changes from undoing each other.
func (r *Node) Reload(change func(*raft.ReloadableConfig)) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	config := r.ReloadableConfig()
	change(&config)
	return r.ReloadConfig(config)
}
