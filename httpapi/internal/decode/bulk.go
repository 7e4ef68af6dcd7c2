package decode

import (
	"strings"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/encoding/opjson"
)

// changeBytes is the size of a short change with an idempotency key, in JSON.
const changeBytes = 120

// BulkBody reads {"changes": [...]}. An error within a change is stored in that change. Decoding
// fails only if the body is not such a list, or has more than changesMax changes.
func (b *Body) BulkBody(changesMax, operationsMax int) ([]service.BulkChange, *counter.Error) {
	if changes := compactBulk(b.String(), changesMax, operationsMax); changes != nil {
		return changes, nil
	}
	return b.anyBulk(changesMax, operationsMax)
}

func (b *Body) anyBulk(changesMax, operationsMax int) ([]service.BulkChange, *counter.Error) {
	var changes []service.BulkChange
	var one Body // decodes each change alone, so that it can stop at an error
	given := false
	expected := min(b.Len()/changeBytes+1, changesMax)
	err := b.Envelope(func(name []byte) *counter.Error {
		if string(name) != "changes" {
			return opjson.UnknownField(name, "changes")
		}
		if given {
			return counter.Errorf(counter.InvalidRequest, `the name "changes" is given twice in one object; give it once`).WithParam("changes")
		}
		given, changes = true, make([]service.BulkChange, 0, expected)
		return b.Elements("changes", func(index int) *counter.Error {
			if index == changesMax {
				return service.TooManyChanges(changesMax)
			}
			text, err := b.Raw()
			if err != nil {
				return err
			}
			one.Reset()
			one.Write(text)
			var change service.BulkChange
			change.Mutation, change.Err = one.change(operationsMax)
			changes = append(changes, change)
			return nil
		})
	})
	if err == nil && len(changes) == 0 {
		err = counter.Errorf(counter.InvalidRequest, `the bulk request has no changes; send some, such as "changes":[{"operations":[...]}]`).WithParam("changes")
	}
	return changes, err
}

// change reads a body that is {"idempotencyKey": "...", "operations": [...]}.
func (b *Body) change(operationsMax int) (counter.Mutation, *counter.Error) {
	m := counter.Mutation{Batch: true}
	if b.Bytes()[0] != '{' {
		return m, counter.Errorf(counter.InvalidRequest, `a change must be an object, such as {"operations":[...]}`).WithParam("changes")
	}
	size := b.Len()
	err := b.Object(func(name []byte) (err *counter.Error) {
		switch string(name) {
		case "idempotencyKey":
			if m.IdempotencyKey, err = b.Text("idempotencyKey"); err == nil {
				err = checkKey(m.IdempotencyKey)
			}
		case "operations":
			m.Operations, err = b.operations(size, operationsMax)
		default:
			err = opjson.UnknownField(name, "idempotencyKey", "operations")
		}
		return err
	})
	if err == nil && m.Operations == nil {
		err = opjson.MissingField("operations")
	}
	return m, err
}

// checkKey accepts the idempotency keys that also fit a header, so that a change can be repeated
// alone. HTTP removes the spaces around the value of a header.
func checkKey(key string) *counter.Error {
	if key == "" || strings.Trim(key, " ") != key {
		return counter.Errorf(counter.InvalidRequest, "the idempotency key is empty, or begins or ends with a space; send 1 to %d characters", counter.IdempotencyKeyCharactersMax).WithParam("idempotencyKey")
	}
	if err := counter.CheckIdempotencyKey(key); err != nil {
		return err.WithParam("idempotencyKey")
	}
	return nil
}

// compactBulk is to a bulk what CompactBatch is to a batch. Each change must have an idempotency key,
// before its operations. FuzzCompactBulk checks that it agrees with anyBulk.
func compactBulk(text string, changesMax, operationsMax int) []service.BulkChange {
	s := scanner(text)
	if !s.skip(`{"changes":[`) {
		return nil
	}
	expected := min(len(text)/changeBytes+1, changesMax)
	changes := make([]service.BulkChange, 0, expected)
	room := newRoom(expected)
	for more := true; more; more = s.skip(",") {
		key := s.between(`{"idempotencyKey":"`, `",`)
		operations := s.operations(&room, operationsMax)
		if checkKey(key) != nil || operations == nil || !s.skip("}") || len(changes) == changesMax {
			return nil
		}
		changes = append(changes, service.BulkChange{Mutation: counter.Mutation{IdempotencyKey: key, Operations: operations, Batch: true}})
	}
	if s != "]}" {
		return nil
	}
	return changes
}
