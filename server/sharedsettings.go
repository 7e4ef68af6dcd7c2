package server

import (
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"tally/counter"
)

// sharedSettings records the values in use of the settings that all nodes must share, so that
// health.Judge can compare the nodes. The zero value has none.
type sharedSettings struct {
	mu     sync.Mutex
	values map[string]settingInUse // by the name of the flag
}

type settingInUse struct {
	digest string
	since  time.Time
}

// use records the value of a setting. Its text must be equal for equal values, also in later releases.
func (s *sharedSettings) use(flag, value string) {
	sum := sha256.Sum256([]byte(value))
	digest := fmt.Sprintf("%x", sum[:8])
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values == nil {
		s.values = map[string]settingInUse{}
	}
	if s.values[flag].digest != digest {
		s.values[flag] = settingInUse{digest, time.Now()}
	}
}

func (s *sharedSettings) report() map[string]counter.SharedSetting {
	s.mu.Lock()
	defer s.mu.Unlock()
	report := map[string]counter.SharedSetting{}
	for flag, value := range s.values {
		report[flag] = counter.SharedSetting{Digest: value.digest, AgeSeconds: time.Since(value.since).Round(time.Second).Seconds()}
	}
	return report
}
