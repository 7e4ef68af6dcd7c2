// Package nodeconfig has the settings of the nodes on which a verdict depends.
package nodeconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"
)

// File is the name of the settings in a run's folder.
const File = "nodes.json"

// Settings are named after the nodes' flags.
type Settings struct {
	UserMutationsMax int           `json:"userMutationsMax"` // 0 means no limit
	UserCallsWindow  time.Duration `json:"userCallsWindow"`
	RequestTimeout   time.Duration `json:"requestTimeout"`
	HeartbeatTimeout time.Duration `json:"heartbeatTimeout"`
	ElectionTimeout  time.Duration `json:"electionTimeout"`
	StorageTimeout   time.Duration `json:"storageTimeout"`
}

// Default returns the documented defaults.
func Default() Settings {
	return Settings{
		UserMutationsMax: 20, UserCallsWindow: 5 * time.Second, RequestTimeout: 5 * time.Second,
		HeartbeatTimeout: 350 * time.Millisecond, ElectionTimeout: 350 * time.Millisecond, StorageTimeout: 30 * time.Second,
	}
}

// Parse returns the settings of a node with these flags. It leaves all other flags to the node.
func Parse(flags []string) (Settings, error) {
	s := Default()
	f := pflag.NewFlagSet("node", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.ParseErrorsAllowlist.UnknownFlags = true
	f.IntVar(&s.UserMutationsMax, "user-mutations-max", s.UserMutationsMax, "")
	f.DurationVar(&s.UserCallsWindow, "user-calls-window", s.UserCallsWindow, "")
	f.DurationVar(&s.RequestTimeout, "request-timeout", s.RequestTimeout, "")
	f.DurationVar(&s.HeartbeatTimeout, "heartbeat-timeout", s.HeartbeatTimeout, "")
	f.DurationVar(&s.ElectionTimeout, "election-timeout", s.ElectionTimeout, "")
	f.DurationVar(&s.StorageTimeout, "storage-timeout", s.StorageTimeout, "")
	file := f.String("config", "", "")
	err := f.Parse(flags)
	if err == nil && *file != "" {
		err = applyFile(f, *file)
	}
	return s, err
}

// applyFile takes the flags that were not given from a configuration file.
func applyFile(f *pflag.FlagSet, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var values map[string]any
	if err := yaml.Unmarshal(text, &values); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for name, value := range values {
		if f.Lookup(name) == nil || f.Changed(name) {
			continue
		}
		if err := f.Set(name, fmt.Sprint(value)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// Load returns the settings of the run in dir. A run without File had the defaults.
func Load(dir string) (Settings, error) {
	s := Default()
	data, err := os.ReadFile(filepath.Join(dir, File))
	if errors.Is(err, os.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	return s, err
}
