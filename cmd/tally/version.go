package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"tally/cmd/internal/process"
	"tally/fsm"
)

func (p *program) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Print the version and build details; include them in a bug report. During an upgrade, nodes of this
version work together with those of the previous release; see "tally cluster level".`,
		Example: "  tally version\n  tally version -o json",
		Args:    arguments(0, 0, ""),
		RunE: func(*cobra.Command, []string) error {
			system := runtime.GOOS + "/" + runtime.GOARCH
			if p.structured() {
				return p.print(document{value: struct {
					Version      string `json:"version"`
					HighestLevel int    `json:"highestLevel"`
					Go           string `json:"go"`
					System       string `json:"system"`
				}{process.Version(), int(fsm.HighestLevel), runtime.Version(), system}})
			}
			_, err := fmt.Fprintf(p.Stdout, "tally %s\nhighest cluster level %d\n%s %s\n", process.Version(), fsm.HighestLevel, runtime.Version(), system)
			return err
		},
	}
}
