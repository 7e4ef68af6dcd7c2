package service

import (
	"strings"

	"tally/counter"
	"tally/internal/access/identity"
)

// banOf returns the group that can ban the caller, or "" if the caller cannot be banned.
func (s *Service) banOf(c *Caller) counter.Ban {
	if s.config.BanPrefix == "" || c.Principal.Role != identity.RoleUser {
		return ""
	}
	return counter.Ban(s.config.BanPrefix + c.Principal.User)
}

// checkBannable refuses a mutation whose user no group could ban, or which would change a ban.
func (s *Service) checkBannable(c *Caller, m *counter.Mutation) *counter.Error {
	ban := s.banOf(c)
	if ban == "" {
		return nil
	}
	if s.CheckGroup(string(ban)) != nil {
		return counter.Errorf(counter.Forbidden, "this user may not write, because the name could not be banned; with --ban-prefix, a name must have at most %d bytes, and must not match --refuse-groups",
			counter.GroupBytesMax-len(s.config.BanPrefix))
	}
	for i := range m.Operations {
		if o := &m.Operations[i]; isChange(*o) && strings.HasPrefix(o.Group, s.config.BanPrefix) {
			return at(i, m.Batch, counter.Errorf(counter.Forbidden, "no rule can let users write under --ban-prefix; use a token with role service"))
		}
	}
	return nil
}
