package decode

import (
	"cmp"
	"slices"

	"tally/counter"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
	"tally/internal/state/query"
)

// QueryBody reads {"user": "ann", "reads": [...]}. An error in a part names its index. Decoding
// fails as soon as there are more than partsMax parts.
func (b *Body) QueryBody(partsMax int) ([]query.Part, *counter.Error) {
	var parts []query.Part
	var user string
	err := b.Object(func(name []byte) (err *counter.Error) {
		switch string(name) {
		case "user":
			user, err = b.user("user")
			return err
		case "reads":
			return b.Elements("reads", func(index int) *counter.Error {
				if index == partsMax {
					return counter.Errorf(counter.BodyTooLarge, "the query has more than %d parts; send several queries", partsMax).WithParam("reads")
				}
				part, err := b.part()
				if parts = append(parts, part); err != nil {
					err.Operation = new(index)
				}
				return err
			})
		}
		return opjson.UnknownField(name, "reads", "user")
	})
	if err == nil && parts == nil {
		err = counter.Errorf(counter.InvalidRequest, `the query reads nothing; send parts such as "reads":[{"group":"post:1"}]`).WithParam("reads")
	}
	for i := range parts {
		if p := &parts[i]; p.Kind == query.Counters || p.Kind == query.Presence {
			p.User = cmp.Or(p.User, user)
		}
	}
	return parts, err
}

// partFields has the fields of each kind of part. The first ones are required.
var partFields = [...]struct {
	what     string
	required int
	names    []string
}{
	query.Counters:     {"the read of a group", 1, []string{"group", "keys", "user"}},
	query.Contributors: {"the read of contributors", 2, []string{"group", "contributors", "limit", "order", "around", "users"}},
	query.Ranking:      {"the read of a ranking", 1, []string{"ranking", "prefix", "limit", "order", "around", "groups"}},
	query.Presence:     {"presence", 2, []string{"group", "present", "ttl", "user"}},
	query.Hold:         {"the read of a hold", 2, []string{"group", "hold"}},
}

func (b *Body) part() (p query.Part, err *counter.Error) {
	var given []string
	err = b.Fields("reads", "a part", func(name []byte) *counter.Error {
		given = append(given, string(name))
		return b.partField(&p, given[len(given)-1])
	})
	if err != nil {
		return p, err
	}
	fields := &partFields[p.Kind]
	for _, name := range given {
		if !slices.Contains(fields.names, name) {
			return p, counter.Errorf(counter.InvalidRequest, "%s takes no %q; its fields are %q", fields.what, name, fields.names).WithParam(name)
		}
	}
	for _, name := range fields.names[:fields.required] {
		if !slices.Contains(given, name) {
			return p, opjson.MissingField(name)
		}
	}
	switch {
	case p.Names != nil && (p.Page.Limit != 0 || p.Page.Around != ""):
		return p, counter.Errorf(counter.InvalidRequest, `a part has either named entries, or a page with "limit" and "around"; send two parts`).WithParam("limit")
	case p.Names == nil && (p.Kind == query.Contributors || p.Kind == query.Ranking):
		p.Page.Limit = cmp.Or(p.Page.Limit, query.DefaultLimit)
	}
	return p, nil
}

func (b *Body) partField(p *query.Part, name string) (err *counter.Error) {
	switch name {
	case "group":
		p.Group, err = b.Text(name)
	case "contributors":
		p.Kind = query.Contributors
		p.Key, err = b.Text(name)
	case "present":
		p.Kind = query.Presence
		p.Key, err = b.Text(name)
	case "hold":
		p.Kind = query.Hold
		p.Hold, err = b.Text(name)
	case "ranking":
		p.Kind = query.Ranking
		p.Ranking, err = b.Text(name)
	case "prefix":
		if p.Page.Prefix, err = b.Text(name); err == nil {
			err = counter.CheckParent(p.Page.Prefix)
		}
	case "keys":
		if p.Keys, err = b.DistinctKeys(name); err == nil && len(p.Keys) == 0 {
			err = counter.Errorf(counter.InvalidRequest, `"keys" is empty; name a key, or leave it out for all counters`).WithParam(name)
		}
	case "user":
		p.User, err = b.user(name)
	case "around":
		p.Page.Around, err = b.user(name)
	case "users", "groups":
		p.Names, err = b.names(name)
	case "ttl":
		if p.TTL, err = b.Expiry(name); err != nil {
			err = counter.Errorf(counter.InvalidRequest, `"ttl" must be a duration of at least a second, such as "30s"; send one, or leave it out`).WithParam(name)
		}
	case "limit":
		limit, err := b.Value(name)
		if p.Page.Limit = int(limit); err != nil || limit < 1 || limit > counter.RankEntriesMax {
			return counter.Errorf(counter.InvalidRequest, "the limit must be a number from 1 to %d; send one, or leave it out", counter.RankEntriesMax).WithParam(name)
		}
	case "order":
		var order string
		order, err = b.Text(name)
		if p.Page.Ascending = order == "asc"; err == nil && order != "asc" && order != "desc" {
			err = counter.Errorf(counter.InvalidRequest, `%s is neither "asc" nor "desc"`, hint.Shorten(order)).WithParam(name)
		}
	default:
		err = opjson.UnknownField([]byte(name), "group", "keys", "user", "contributors", "ranking", "prefix", "limit", "order", "around", "users", "groups", "present", "ttl", "hold")
	}
	return err
}

// user reads the name of a user or a group. It refuses an empty one, which would mean none.
func (b *Body) user(param string) (string, *counter.Error) {
	name, err := b.Text(param)
	if err == nil && (name == "" || counter.CheckUser(name) != nil) {
		err = counter.Errorf(counter.InvalidRequest, "a name in %q must be 1 to %d bytes of UTF-8 without control characters", param, counter.UserBytesMax).WithParam(param)
	}
	return name, err
}

// names reads ["ann", "bob"]. The result is sorted, distinct, and not nil.
func (b *Body) names(param string) ([]string, *counter.Error) {
	names := []string{}
	err := b.Elements(param, func(index int) *counter.Error {
		if index == counter.RankEntriesMax {
			return counter.Errorf(counter.InvalidRequest, "%q has more than %d names; name fewer", param, counter.RankEntriesMax).WithParam(param)
		}
		if b.PeekKind() == '0' {
			return counter.Errorf(counter.InvalidRequest, "a name in %q is a number; put it in quotation marks", param).WithParam(param)
		}
		name, err := b.user(param)
		names = append(names, name)
		return err
	})
	slices.Sort(names)
	return slices.Compact(names), err
}
