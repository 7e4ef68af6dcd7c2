package decode

import (
	"slices"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// A record is an object with a fixed list of fields. The bodies of frequent requests use Object and
// Fields instead, which allocate less.

// Field is a field of a record.
type Field struct {
	name    string
	missing bool // required, and not yet read
	read    func() *counter.Error
}

// Optional returns a field whose value is read into *to.
func Optional[T any](name string, to *T, read func(param string) (T, *counter.Error)) Field {
	return Field{name: name, read: func() (err *counter.Error) {
		*to, err = read(name)
		return err
	}}
}

// Required is like Optional, but the record must have the field.
func Required[T any](name string, to *T, read func(param string) (T, *counter.Error)) Field {
	return Field{name: name, missing: true, read: Optional(name, to, read).read}
}

// Record is like Object for a record.
func (b *Body) Record(fields ...Field) *counter.Error {
	return checkMissing(b.Object(readerOf(fields)), fields)
}

// InnerRecord is like Fields for a record.
func (b *Body) InnerRecord(param, what string, fields ...Field) *counter.Error {
	return checkMissing(b.Fields(param, what, readerOf(fields)), fields)
}

func readerOf(fields []Field) func(name []byte) *counter.Error {
	return func(name []byte) *counter.Error {
		var known []string
		for i, field := range fields {
			if field.name == string(name) {
				fields[i].missing = false
				return field.read()
			}
			known = append(known, field.name)
		}
		return opjson.UnknownField(name, known...)
	}
}

// checkMissing returns err, or else the error for the first field that is missing.
func checkMissing(err *counter.Error, fields []Field) *counter.Error {
	if i := slices.IndexFunc(fields, func(f Field) bool { return f.missing }); err == nil && i >= 0 {
		return opjson.MissingField(fields[i].name)
	}
	return err
}
