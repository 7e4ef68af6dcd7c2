package serve

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

const examples = `  # One node on loopback: clients on 127.0.0.1:8101, data in ./tally-data
  tally serve

  # The first of three initial members; the others differ only in name and addresses
  tally serve --node-id n1 --data-dir /var/lib/tally --insecure \
    --http-addr 10.0.0.1:8101 --peer-addr 10.0.0.1:9101 \
    --initial-cluster n1=10.0.0.1:9101,n2=10.0.0.2:9101,n3=10.0.0.3:9101

  # A node that joins later
  tally serve --node-id n4 --data-dir /var/lib/tally --insecure \
    --http-addr 10.0.0.4:8101 --peer-addr 10.0.0.4:9101 --join 10.0.0.1:9101

  # Before a restart or an upgrade: list all problems in the settings and rules, and start nothing
  tally serve --config /etc/tally/tally.yaml --check`

const closing = `Each setting is taken from the first of these that has it:
  1. its flag                       --node-id n1
  2. its environment variable       TALLY_NODE_ID=n1
  3. the YAML file of --config      node-id: n1
Unknown variables and keys are errors. A number of bytes can have a unit, as in 2GiB.

SIGHUP reloads the certificates, the keys that verify tokens, the rules and the revoked tokens. From the
--config file, it reloads only log-level and prefix-bytes-max.

Exit codes:
  0    stopped cleanly after SIGINT or SIGTERM, or --check found no problem
  1    could not start, or could not stop cleanly
  2    crashed because of a bug; please report the output
  64   wrong flags, environment or configuration file; correct them before a restart
  70   the node stopped itself: its disk failed, its Raft log is corrupt, or the
       cluster has lost writes
`

// commonFlags are the flags of the short help page, by the titles of its sections. They include all
// that the tutorial and the production checklist use.
var commonFlags = []struct{ title, names string }{
	{"This node", "node-id data-dir http-addr advertise-http-url peer-addr redis-addr state-bytes-max config"},
	{"Cluster", "initial-cluster join peer-tls-ca peer-tls-cert peer-tls-key backup-to backup-endpoint"},
	{"Clients", "identity jwt-secret-file user-rules-file guest-secret-file http-tls-cert http-tls-key tls-terminated trusted-proxy " +
		"cors-origin socket-requests insecure"},
	{"Instead of running a node", "check help-all"},
}

// shortHelp returns the page of --help, which has the common flags.
func shortHelp(groups []flagGroup) string {
	var common []flagGroup
	for _, section := range commonFlags {
		flags := pflag.NewFlagSet(section.title, pflag.ContinueOnError)
		flags.SortFlags = false
		for name := range strings.FieldsSeq(section.names) {
			i := slices.IndexFunc(groups, func(g flagGroup) bool { return g.Flags.Lookup(name) != nil })
			flags.AddFlag(groups[i].Flags.Lookup(name))
		}
		common = append(common, flagGroup{Title: section.title, Flags: flags})
	}
	return helpPage(common, "To create certificates and tokens, see: tally certs --help, tally token --help\n\n"+
		"These are the common settings. For all settings, their environment variables and the exit codes,\n"+
		"run: tally serve --help-all\n")
}

// fullHelp returns the page of --help-all.
func fullHelp(groups []flagGroup) string { return helpPage(groups, closing) }

func helpPage(groups []flagGroup, end string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Run one node of a Tally cluster. Clients may call any node; three nodes survive the loss of one.\n\n"+
		"Usage:\n  tally serve [flags]\n\nExamples:\n%s\n\n", examples)
	for _, g := range groups {
		fmt.Fprintf(&text, "%s:\n%s\n", g.Title, withUnits(g.Flags).FlagUsagesWrapped(100))
	}
	text.WriteString(end)
	return text.String()
}

// SimplifyForHelp keeps "(default 0s)" and "[=true|false]" out of the help for a flag. It changes the
// flag, so call it only after the flags have been parsed.
func SimplifyForHelp(f *pflag.Flag) {
	if f.DefValue == "0s" { // pflag hides this default only for its own type
		f.DefValue = "0"
	}
	if f.Value.Type() == "bool" {
		f.Value = plainSwitch{f.Value}
	}
}

// plainSwitch lacks the method IsBoolFlag, by which pflag decides to show a switch's values.
type plainSwitch struct{ pflag.Value }
