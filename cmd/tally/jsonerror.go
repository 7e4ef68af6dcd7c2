package main

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
)

// describeJSONError describes what is wrong with a batch or a query, whose list has these elements.
// The library's own messages name Go types.
func describeJSONError(text []byte, err error, elements string) string {
	mismatch, syntax := new(json.SemanticError), new(jsontext.SyntacticError)
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return "it is empty"
	case errors.As(err, &mismatch):
		return fmt.Sprintf("%s%s", describeMismatch(mismatch, elements), within(mismatch.JSONPointer))
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "the JSON is incomplete"
	case errors.As(err, &syntax):
		return fmt.Sprintf("%s, at byte %d%s", syntax.Err, syntax.ByteOffset, within(syntax.JSONPointer))
	}
	return err.Error()
}

// describeMismatch describes valid JSON that is not a batch or a query.
func describeMismatch(e *json.SemanticError, elements string) string {
	switch {
	case errors.As(e.Err, new(usageError)):
		return e.Err.Error()
	case !errors.Is(e.Err, json.ErrUnknownName):
		return "a value has the wrong type"
	case e.JSONPointer.Parent() == "":
		return "unknown field; put " + elements + " in brackets: [{...}, {...}]"
	}
	return "unknown field"
}

// within formats a JSON location for an error message. It returns "" for the document root.
func within(location jsontext.Pointer) string {
	if location == "" {
		return ""
	}
	return fmt.Sprintf(", in %s", location)
}
