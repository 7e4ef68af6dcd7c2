package script

import (
	"math"
	"math/rand/v2"
)

// invalid is the result of an invalid operation on x86. Lua prints it as -nan.
var invalid = math.Float64frombits(0xFFF8 << 48)

func (m *machine) openMath() *table {
	all := natives{
		"fmod": fmod, "mod": fmod,
		"pow":   func(m *machine) { m.step(mathSteps); m.push(pow(m.number(1), m.number(2))) },
		"atan2": func(m *machine) { m.push(math.Atan2(m.number(1), m.number(2))) },
		"ldexp": func(m *machine) { m.push(math.Ldexp(m.number(1), m.integer(2))) },
		"frexp": func(m *machine) { n, exponent := math.Frexp(m.number(1)); m.push(n, float64(exponent)) },
		"modf": func(m *machine) {
			whole, fraction := math.Modf(m.number(1))
			if math.IsInf(whole, 0) {
				fraction = math.Copysign(0, whole)
			}
			m.push(whole, fraction)
		},
		"max":        extreme(func(a, b float64) bool { return a > b }),
		"min":        extreme(func(a, b float64) bool { return a < b }),
		"random":     random,
		"randomseed": func(m *machine) { m.random = uint64(m.integer(1))<<16 | 0x330E },
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) }, "rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		all[name] = func(m *machine) { m.push(f(m.number(1))) }
	}
	for name, f := range map[string]func(float64) float64{
		"acos": math.Acos, "asin": math.Asin, "atan": math.Atan, "cos": math.Cos, "cosh": math.Cosh,
		"sin": math.Sin, "sinh": math.Sinh, "tan": math.Tan, "tanh": math.Tanh,
		"exp": func(x float64) float64 { return refine(math.Exp(x), x, wide{x, 0}.exp) },
		"log": func(x float64) float64 { return refine(roughLog(x), x, func() wide { return log(x) }) },
		"log10": func(x float64) float64 {
			return refine(roughLog(x)/math.Ln10, x, func() wide { return log(x).times(log10E) })
		},
	} {
		all[name] = func(m *machine) { m.step(mathSteps); m.push(f(m.number(1))) }
	}
	return m.module("math", all, map[string]value{"pi": math.Pi, "huge": math.Inf(1)}, "")
}

func fmod(m *machine) {
	a, b := m.number(1), m.number(2)
	_, high := math.Frexp(a)
	_, low := math.Frexp(b)
	m.step(max(0, high-low) / 2) // Go subtracts bit by bit
	m.push(withNaN(math.Mod(a, b), a, b))
}

// withNaN gives a result that is NaN the sign that it has in C.
func withNaN(result float64, operands ...float64) float64 {
	for _, n := range append(operands, invalid) {
		if math.IsNaN(result) && math.IsNaN(n) {
			return n
		}
	}
	return result
}

func extreme(better func(a, b float64) bool) native {
	return func(m *machine) {
		m.step(len(m.args) / 2)
		best := m.number(1)
		for i := 2; i <= len(m.args); i++ {
			if n := m.number(i); better(n, best) {
				best = n
			}
		}
		m.push(best)
	}
}

// random is lrand48 of POSIX, as in Redis.
func random(m *machine) {
	if m.random == 0 {
		m.random = rand.Uint64()
	}
	m.random = m.random*0x5DEECE66D + 0xB
	fraction := float64(m.random<<16>>33%math.MaxInt32) / math.MaxInt32
	if len(m.args) == 0 {
		m.push(fraction)
		return
	}
	low, high := 1, m.integer(len(m.args))
	if len(m.args) > 1 {
		low = m.integer(1)
	}
	m.require(len(m.args) <= 2 && low <= high, len(m.args), "interval is empty")
	m.push(math.Floor(fraction*float64(int32(high-low+1))) + float64(low))
}

// wide is a number with about 100 bits, as the sum of two floats. With it, powers and logarithms are
// rounded correctly, as those of C nearly always are. In Go, log10(1000) is less than 3.
type wide struct{ high, low float64 }

var log10E = wide{math.Log10E, math.Log10E - 0x1.bcb7b1526e50ep-2}

func (a wide) plus(b wide) wide {
	sum := a.high + b.high
	part := sum - a.high
	rest := a.high - (sum - part) + (b.high - part) + a.low + b.low
	return wide{sum + rest, rest - (sum + rest - sum)}
}

func (a wide) times(b wide) wide {
	product := float64(a.high * b.high)
	rest := math.FMA(a.high, b.high, -product) + a.high*b.low + a.low*b.high
	return wide{product + rest, rest - (product + rest - product)}
}

// exp sums the series for a small fraction of a, and squares the sum.
func (a wide) exp() wide {
	_, exponent := math.Frexp(a.high)
	halvings := max(0, exponent+8)
	scale := 1 / float64(int(1)<<halvings)
	x := wide{a.high * scale, a.low * scale}
	r := x.high // the later terms are so small that they need few bits
	sum := wide{0.5, 0}.plus(wide{r * (1./6 + r*(1./24+r*(1./120+r*(1./720+r*(1./5040+r/40320))))), 0})
	sum = sum.times(x).plus(wide{1, 0}).times(x).plus(wide{1, 0})
	for range halvings {
		sum = sum.times(sum)
	}
	return sum
}

// roughLog is math.Log, which on amd64 is wrong for subnormal numbers.
func roughLog(x float64) float64 {
	if x < 0x1p-1022 {
		return math.Log(x*0x1p54) - 54*math.Ln2
	}
	return math.Log(x)
}

// log improves Go's result by one step of Newton's method.
func log(x float64) wide {
	y := math.Log(x)
	return wide{-y, 0}.exp().times(wide{x, 0}).plus(wide{-1, 0}).plus(wide{y, 0})
}

// refine replaces a rough result for x, unless either is too large or too small for wide.
func refine(rough, x float64, exact func() wide) float64 {
	if a, b := math.Abs(rough), math.Abs(x); min(a, b) > 1e-290 && max(a, b) < 1e290 {
		return exact().high
	}
	return withNaN(rough, x)
}

func pow(x, y float64) float64 {
	rough := math.Pow(x, y)
	if x > 0 && x < 0x1p-1022 && y != math.Trunc(y) {
		rough = math.Exp(y * roughLog(x))
	}
	if x == math.Trunc(x) && y == math.Trunc(y) && y >= 0 && math.Abs(rough) <= 1<<53 || math.Abs(x) == 1 || math.IsNaN(rough) {
		return withNaN(rough, x, y)
	}
	return math.Copysign(refine(rough, x, func() wide { return log(math.Abs(x)).times(wide{y, 0}).exp() }), rough)
}

func (m *machine) openBit() *table {
	// bits rounds an argument to 32 bits, as LuaBitOp does.
	bits := func(m *machine, i int) int32 { return int32(math.Float64bits(m.number(i) + (1<<52 + 1<<51))) }
	fold := func(count int, combine func(a, b int32) int32) native {
		return func(m *machine) {
			result := bits(m, 1)
			for i := 2; i <= count || count == 0 && i <= len(m.args); i++ {
				result = combine(result, bits(m, i))
			}
			m.push(float64(result))
		}
	}
	return m.module("bit", natives{
		"tobit":   fold(1, nil),
		"bnot":    func(m *machine) { m.push(float64(^bits(m, 1))) },
		"band":    fold(0, func(a, b int32) int32 { return a & b }),
		"bor":     fold(0, func(a, b int32) int32 { return a | b }),
		"bxor":    fold(0, func(a, b int32) int32 { return a ^ b }),
		"lshift":  fold(2, func(a, b int32) int32 { return a << (b & 31) }),
		"rshift":  fold(2, func(a, b int32) int32 { return int32(uint32(a) >> (b & 31)) }),
		"arshift": fold(2, func(a, b int32) int32 { return a >> (b & 31) }),
	}, nil, "bswap rol ror tohex")
}
