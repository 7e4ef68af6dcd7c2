package watching

import (
	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
	"tally/internal/events/watch"
)

// watchGroupsMax is how many groups one request can watch.
const watchGroupsMax = 1000

// watchBody reads {"groups": [{"group": "a", "keys": ["x"]}, ...], "cursor": "C"}.
// The cursor is nil if there is none.
func watchBody(b *decode.Body) (selections []watch.Selection, cursor *string, err *counter.Error) {
	named := make(map[string]bool)
	err = b.Object(func(name []byte) *counter.Error {
		switch string(name) {
		case "groups":
			return b.Elements("groups", func(int) *counter.Error {
				selection, err := readSelection(b)
				if err != nil {
					return err
				}
				if err := checkWatched(selection.Group, named[selection.Group], len(named)); err != nil {
					return err.WithParam("groups")
				}
				named[selection.Group] = true
				selections = append(selections, selection)
				return nil
			})
		case "cursor":
			text, err := b.Text("cursor")
			cursor = &text
			return err
		}
		return opjson.UnknownField(name, "groups", "cursor")
	})
	return selections, cursor, err
}

// readSelection reads {"group": "a"} or {"group": "a", "keys": ["x", "y"]}.
func readSelection(b *decode.Body) (s watch.Selection, err *counter.Error) {
	err = b.InnerRecord("groups", "an element of \"groups\"", decode.Required("group", &s.Group, b.Text), decode.Optional("keys", &s.Keys, b.DistinctKeys))
	if err == nil && s.Keys != nil && len(s.Keys) == 0 {
		err = counter.Errorf(counter.InvalidRequest, "\"keys\" is empty; name the keys to watch, or leave it out for all").WithParam("keys")
	}
	return s, err
}

// checkWatched returns an error if the group was already named, or if count, the number of groups
// so far, has reached watchGroupsMax.
func checkWatched(group string, named bool, count int) *counter.Error {
	if named {
		return counter.Errorf(counter.InvalidRequest, "the group %s is named twice; name each group once", hint.Shorten(group))
	}
	if count >= watchGroupsMax {
		return counter.Errorf(counter.InvalidRequest, "more than %d groups are named; watch the others on another connection", watchGroupsMax)
	}
	return nil
}
