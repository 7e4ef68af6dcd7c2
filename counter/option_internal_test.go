package counter

import (
	"reflect"
	"slices"
	"testing"
)

func optionsOf(o *Operation, all bool) (list []option) {
	o.options(all, func(p option) { list = append(list, p) })
	return list
}

// TestEveryFieldHasAnOption sets one field of an operation after the other. Each must be found as an
// option of its own.
func TestEveryFieldHasAnOption(t *testing.T) {
	// These fields are no options, or only the values of other fields.
	without := []string{"Kind", "Group", "Condition.modRevision", "Bounds.min", "Bounds.max", "Expiry.Ms"}
	var o Operation
	fieldOf := map[string]string{"modRevision": "Condition.Checked"} // only of Require
	var visit func(v reflect.Value, prefix string)
	visit = func(v reflect.Value, prefix string) {
		for field, value := range v.Fields() {
			name := prefix + field.Name
			if slices.Contains(without, name) {
				continue
			}
			switch value.Kind() {
			case reflect.Struct:
				visit(value, name+".")
				continue
			case reflect.Slice:
				value.Set(reflect.MakeSlice(value.Type(), 1, 1))
			case reflect.String:
				value.SetString("x")
			case reflect.Bool:
				value.SetBool(true)
			default:
				value.Set(reflect.ValueOf(1).Convert(value.Type()))
			}
			found := optionsOf(&o, false)
			if len(found) != 1 || fieldOf[found[0].name] != "" {
				t.Errorf("Operation.%s has %d options; give it its own row in option.go", name, len(found))
			} else {
				fieldOf[found[0].name] = name
			}
			increase := o
			increase.Kind, increase.Counters = Increase, []Counter{{"a", 1}}
			if increase.isSimple() != (name == "Counters" || name == "Inherit") {
				t.Errorf("isSimple ignores Operation.%s", name)
			}
			value.SetZero()
		}
	}
	visit(reflect.ValueOf(&o).Elem(), "")
	for _, p := range optionsOf(new(Operation), true) {
		if fieldOf[p.name] == "" {
			t.Errorf("the option %q has no field", p.name)
		}
	}
}

// TestNewOptionsNeedALevel: a released build stops at an option that it does not know.
func TestNewOptionsNeedALevel(t *testing.T) {
	released := map[uint8][]string{
		1: {"counters", "keys", "all", "Condition"},
		2: {"ttl", "ttlIfNone", "min", "max", "clamp", "hold", "Expiry.Existing"},
		3: nil,
		4: {"user", "existing", "exclusive", "Inherit", "Whole", "ContributionMax"},
		5: {"tiebreak", "keep", "counters"},
		6: {"id"},
		7: {"modRevision"},
		8: nil,
		9: nil,
	}
	got := map[uint8][]string{}
	for _, p := range optionsOf(new(Operation), true) {
		got[p.level] = append(got[p.level], p.name)
	}
	for level, want := range released {
		if !slices.Equal(got[level], want) {
			t.Errorf("level %d has the options %q, but was released with %q", level, got[level], want)
		}
	}
}

// TestMisplacedOptionIsNamed: the error names no other kind, which would do something else.
func TestMisplacedOptionIsNamed(t *testing.T) {
	for want, o := range map[string]Operation{
		`delete takes no "counters"; its fields are ["keys" "all"]`: {Kind: Delete, Group: "g", Counters: []Counter{{"a", 1}}},
		`release takes no "counters"; its fields are ["hold"]`:      {Kind: Release, Group: "g", Hold: "h", Counters: []Counter{{"a", 1}}},
	} {
		if err := o.check(); err == nil || err.Detail != want || err.Param != "counters" {
			t.Errorf("got %+v, want %s", err, want)
		}
	}
}

func TestOperationsStayOnTheStack(t *testing.T) {
	allocations := testing.AllocsPerRun(100, func() {
		o := Operation{Kind: Increase, Group: "g", Counters: []Counter{{"a", 1}}, Expiry: Expiry{Rule: ExpireNever}}
		if o.checkOptions() != nil || o.Level() != 2 || o.Unsendable() != "" {
			t.Error("the options are wrong")
		}
	})
	if allocations != 0 {
		t.Errorf("reading the options allocates %v times", allocations)
	}
}
