package decode

import (
	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/encoding/opjson"
)

// operationBytes is the size of a short operation in JSON. BatchBody uses it to estimate the number
// of operations and preallocate its slices, which saves a third of the decoding time.
const operationBytes = len(`{"op":"increase","group":"g","counters":{"a":1}}`)

// BatchBody reads {"operations": [...]}. An error in an operation names its index. Decoding fails
// as soon as there are more than operationsMax operations.
func (b *Body) BatchBody(operationsMax int) ([]counter.Operation, *counter.Error) {
	var list []counter.Operation
	size := b.Len()
	err := b.Object(func(name []byte) (err *counter.Error) {
		if string(name) != "operations" {
			return opjson.UnknownField(name, "operations")
		}
		list, err = b.operations(size, operationsMax)
		return err
	})
	if err == nil && list == nil {
		err = opjson.MissingField("operations")
	}
	return list, err
}

// operations reads a list of operations that has about size bytes. The result is not nil.
func (b *Body) operations(size, operationsMax int) ([]counter.Operation, *counter.Error) {
	expected := min(size/operationBytes+1, operationsMax)
	list := make([]counter.Operation, 0, expected)
	b.ExpectCounters(expected)
	err := b.Elements("operations", func(index int) *counter.Error {
		if index == operationsMax {
			return service.TooManyOperations(operationsMax)
		}
		operation, err := b.Operation()
		if err != nil {
			err.Operation = new(index)
			return err
		}
		list = append(list, operation)
		return nil
	})
	return list, err
}
