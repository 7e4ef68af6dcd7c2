package main

import (
	"github.com/spf13/cobra"

	"tally/cmd/internal/serve"
	"tally/server"
)

// nodeFlags adds the flags with which a command finds the data of a stopped node.
func nodeFlags(c *cobra.Command, config *server.Config) {
	c.Flags().StringVar(&config.DataDir, "data-dir", "", "data `directory` of the node; required without --config")
	c.Flags().String("config", "", "the node's configuration `file`, which is read with the TALLY_ variables as in tally serve; a flag wins over both")
}

// readNodeConfig completes config from --config. Without that flag it ignores the environment, because
// scripts that run in a node's container rely on the defaults.
func (p *program) readNodeConfig(c *cobra.Command, config *server.Config) (err error) {
	given := map[string]string{}
	for _, name := range []string{"config", "data-dir", "node-id", "log-store", "backup-endpoint", "backup-region", "backup-url-style", "backup-instance-role"} {
		if flag := c.Flags().Lookup(name); flag != nil && flag.Changed {
			given[name] = flag.Value.String()
		}
	}
	if c.Flags().Lookup("node-id") == nil { // the command needs no ID, so the file may lack it
		given["node-id"] = server.Default().NodeID
	}
	if given["config"] != "" {
		if *config, err = serve.ReadConfig(given, p.Environ); err != nil {
			return usageError{err}
		}
	}
	if config.DataDir == "" {
		return usagef("set --data-dir to the data directory of the node, or --config to its configuration file")
	}
	return nil
}
