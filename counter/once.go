package counter

import "unicode/utf8"

// IDCharactersMax is the longest ID of the operation Once, in Unicode code points.
const IDCharactersMax = 256

// MergeGroup is the group in which "tally import --merge" records the IDs of merges. The groups of a
// file cannot do that, because another file may have none of them.
const MergeGroup = "tally:merge"

// checkOnce validates the ID and the time to live of the operation Once.
func (o *Operation) checkOnce() *Error {
	switch {
	case o.ID == "" || utf8.RuneCountInString(o.ID) > IDCharactersMax || !isText(o.ID):
		return Errorf(InvalidRequest, "the ID of once must be 1 to %d characters of UTF-8 without control characters", IDCharactersMax).WithParam("id")
	case o.Expiry.Rule < ExpireAfter:
		return Errorf(InvalidRequest, "once needs a \"ttl\" with a duration such as \"72h\" or a time, until which the ID is remembered").WithParam("ttl")
	}
	return nil
}

// checkIDs refuses a mutation that names an ID twice for one group. Applying it would count a
// repeated event twice, and AlreadyApplied would say that the batch was applied when it was not.
func (m *Mutation) checkIDs() *Error {
	type name struct{ group, id string }
	named := map[name]bool{}
	for i := range m.Operations {
		o := &m.Operations[i]
		switch {
		case o.Kind != Once:
			continue
		case m.Independent:
			return Errorf(InvalidRequest, "once guards a whole batch, so its operations cannot be independent")
		case named[name{o.Group, o.ID}]:
			err := Errorf(InvalidRequest, "the ID %s is named twice for the group %s; leave the repeated change out of the batch", quote(o.ID), quote(o.Group)).WithParam("id")
			err.Operation = new(i)
			return err
		}
		named[name{o.Group, o.ID}] = true
	}
	return nil
}
