package service

import (
	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/encoding/hint"
)

// TopicGroups matches the IDs of community topics in Tencent Cloud Chat, which have no counters.
const TopicGroups = "*@TOPIC#*"

// RefuseGroups returns a Config.Refuse for the groups that match one of the patterns. A pattern
// matches the whole ID, and * matches any text. Nil means TopicGroups.
func RefuseGroups(patterns []string) func(group string) *counter.Error {
	if patterns == nil {
		patterns = []string{TopicGroups}
	}
	var refused []counter.Pattern
	for _, text := range patterns {
		refused = append(refused, counter.ParsePattern(text))
	}
	return func(group string) *counter.Error {
		for _, pattern := range refused {
			if pattern.Match(group) {
				return counter.Errorf(counter.UnsupportedGroup, "groups like %s have no counters here (--refuse-groups); use another group", hint.Shorten(group))
			}
		}
		return nil
	}
}

// CheckGroup returns why the group can have no counters, nil if it can.
func (s *Service) CheckGroup(group string) *counter.Error {
	if err := counter.CheckGroup(group); err != nil {
		return err
	}
	return s.config.Refuse(group)
}

// checkPrefix returns an error unless the caller is allowed each verb on every group whose ID
// begins with prefix.
func checkPrefix(c *Caller, prefix string, verbs ...identity.Verb) *counter.Error {
	for _, verb := range verbs {
		if err := c.Principal.CheckPrefix(verb, prefix); err != nil {
			return err
		}
	}
	return nil
}
