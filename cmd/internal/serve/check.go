package serve

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"tally/server"
)

// check is "tally serve --check". It reads the files that the settings name, but touches neither the
// data directory nor the network, so it can run beside a node that uses the same settings.
func (p *Program) check(s *settings, flags *pflag.FlagSet) error {
	unresolved := s.resolve(flags, p.Environ)
	config := s.Node
	config.BucketKeys = BucketKeys(p.Environ)
	config.Fatal = func(error) {} // no node runs
	if err := errors.Join(unresolved, validate(config, hclog.New(&hclog.LoggerOptions{Output: p.Stderr}))); err != nil {
		items := strings.NewReplacer("\n ", "\n ", "\n", "\n- ") // an indented line continues its problem
		return UsageError{fmt.Errorf("a node would not start with these settings:\n- %s", items.Replace(err.Error()))}
	}
	fmt.Fprintln(p.Stdout, "The settings are valid.")
	if config.Identity == server.IdentityJWT && config.UserRulesFile == "" {
		fmt.Fprintln(p.Stdout, "There is no --user-rules-file, so tokens with the role user may do nothing, whatever their claims.")
	}
	return nil
}

// validate returns all reasons why a node cannot start with config.
func validate(config server.Config, logger hclog.Logger) error {
	mounts, _ := os.ReadFile(mountsFile) // a system without this file has no systemd
	return errors.Join(config.Validate(), checkPrivateDirectories(config, string(mounts), logger))
}
