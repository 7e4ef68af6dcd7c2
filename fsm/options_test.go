package fsm_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"tally/counter"
	"tally/fsm"
	"tally/internal/encoding/opjson"
)

// TestEveryOptionIsDrawn makes sure that the comparison with the model covers each option on each kind.
func TestEveryOptionIsDrawn(t *testing.T) {
	generator := operations(1)
	for _, info := range counter.AllKinds() {
		missing := info.Kind.Options()
		for seed := 0; seed < examplesMax && len(missing) > 0; seed++ {
			if o := generator.Example(seed); o.Kind == info.Kind {
				text := opjson.AppendOperation(nil, &o)
				missing = slices.DeleteFunc(missing, func(name string) bool { return bytes.Contains(text, fmt.Appendf(nil, "%q:", name)) })
			}
		}
		if len(missing) > 0 {
			t.Errorf("operations in model_generators_test.go never gives %s the options %q; draw them, and teach them to the model", info.Word, missing)
		}
	}
}

// TestEveryFieldHasAnEffect finds a field that both the state machine and the model ignore. For each field,
// some log must end in another state without it.
func TestEveryFieldHasAnEffect(t *testing.T) {
	logs := rapid.SliceOfN(rapid.OneOf(operations(1), operations(1), contestedOperations), 12, 12)
	stateAfter := func(log []counter.Operation) []byte {
		n := newNode(t, fsm.Config{})
		n.apply(raise(fsm.HighestLevel))
		for _, o := range log {
			n.mutate(o)
		}
		return persist(t, n.Machine)
	}
	// The log cannot store an operation without these fields.
	required := []string{"Kind", "Group", "Counters", "Keys", "All", "ID"}
	for name, index := range fieldsOf(reflect.TypeFor[counter.Operation]()) {
		drawn, matters := false, slices.Contains(required, name)
		for seed := 0; seed < examplesMax && !matters; seed++ {
			log := logs.Example(seed)
			without, differs := slices.Clone(log), false
			for i := range without {
				field := reflect.ValueOf(&without[i]).Elem().FieldByIndex(index)
				differs = differs || !field.IsZero()
				field.SetZero()
			}
			drawn = drawn || differs
			matters = differs && !bytes.Equal(stateAfter(log), stateAfter(without))
		}
		switch {
		case matters:
		case drawn:
			t.Errorf("the state machine ignores Operation.%s; apply it in op_*.go", name)
		default:
			t.Errorf("operations in model_generators_test.go never draws Operation.%s; draw it, and teach it to the model", name)
		}
	}
}

// fieldsOf returns the indexes of the exported fields of a struct and of the structs in it, by their paths.
func fieldsOf(structure reflect.Type) map[string][]int {
	found := map[string][]int{}
	for field := range structure.Fields() {
		switch {
		case !field.IsExported():
		case field.Type.Kind() != reflect.Struct:
			found[field.Name] = field.Index
		default:
			for name, index := range fieldsOf(field.Type) {
				found[field.Name+"."+name] = slices.Concat(field.Index, index)
			}
		}
	}
	return found
}
