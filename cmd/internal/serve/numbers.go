package serve

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// ReadNumbers makes the integer flags read 010 as ten; pflag takes it for octal. Flags with "bytes"
// in their names also take units, as in 2GiB, and durations take days.
func ReadNumbers(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(sizeValue); done {
			return
		}
		switch f.Value.Type() {
		case "duration":
			f.Value = durationValue{f.Value}
		case "int", "int64", "uint", "uint64":
			if f.Value = (decimalValue{f.Value}); strings.Contains(f.Name, "bytes") {
				f.Value = sizeValue{f.Value}
			}
		}
	})
}

type decimalValue struct{ pflag.Value }

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

func (v decimalValue) Set(text string) error {
	return v.Value.Set(leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1$2"))
}

type sizeValue struct{ pflag.Value }

// sizeWithUnit leaves out units such as G, which some programs read as GB and others as GiB.
var sizeWithUnit = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(?:b|([kmgt])(b|ib?))$`)

func (v sizeValue) Set(text string) error {
	if parts := sizeWithUnit.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text))); parts != nil {
		size, _ := new(big.Rat).SetString(parts[1])
		base := big.NewRat(1024, 1)
		if parts[3] == "b" {
			base = big.NewRat(1000, 1)
		}
		for range strings.IndexAny(" kmgt", parts[2]) {
			size.Mul(size, base)
		}
		text = size.FloatString(0)
	}
	return v.Value.Set(text)
}

// withUnits returns a copy of the flags for the help, in which sizes have units.
func withUnits(flags *pflag.FlagSet) *pflag.FlagSet {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	shown.SortFlags = flags.SortFlags
	flags.VisitAll(func(f *pflag.Flag) {
		flag := *f
		if size, isSize := flag.Value.(sizeValue); isSize {
			flag.Value, flag.DefValue = shownSize{size}, withUnit(flag.DefValue)
		}
		SimplifyForHelp(&flag)
		shown.AddFlag(&flag)
	})
	return shown
}

type shownSize struct{ sizeValue }

func (shownSize) Type() string { return "size" }

// withUnit writes a number of bytes with the greatest unit that divides it.
func withUnit(bytes string) string {
	size, err := strconv.ParseUint(bytes, 10, 64)
	if err != nil || size == 0 {
		return bytes
	}
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for len(units) > 1 && size%1024 == 0 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprint(size, units[0])
}
