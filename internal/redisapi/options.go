package redisapi

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"

	"tally/counter"
)

var (
	errNotInteger = errors.New("value is not an integer or out of range; Tally stores only 64-bit integers")
	errValue      = &replyError{"ERR", "value", errNotInteger.Error()} // where Redis takes text or fractions
	errExpireTime = errors.New("invalid expire time")
)

func parseInt(text string) (int64, error) {
	if value, err := counter.ParseValue(text); err == nil && text != "-0" {
		return value, nil
	}
	return 0, errNotInteger
}

var shortFloat = regexp.MustCompile(`^[+-]?[\d.]{1,40}([eE][+-]?\d\d?)?$`)

// parseWhole parses a whole number in the notation of a float, such as 40, 1.0 or 1e3. It never rounds.
func parseWhole(text string) (int64, error) {
	if shortFloat.MatchString(text) { // others could take big.Rat a long time
		if number, ok := new(big.Rat).SetString(text); ok && number.IsInt() && number.Num().IsInt64() {
			return number.Num().Int64(), nil
		}
	}
	return 0, errValue
}

func parseDatabase(text string) (int, error) {
	database, err := parseInt(text)
	if err != nil || database < 0 || database >= counter.RedisDatabases {
		return 0, fmt.Errorf("DB index is out of range; the databases are 0 to %d", counter.RedisDatabases-1)
	}
	return int(database), nil
}

// options are the named arguments of all commands.
type options struct {
	nx, xx, gt, lt, get, keepTTL, saturate, enx, noValues, replace bool

	hasLower, hasUpper bool

	by, lower, upper, count int64
	pattern, keyType        string
	database                int // -1 if none is named
	expiry                  counter.Expiry
}

// parseOptions reads options whose names are among the allowed ones.
func parseOptions(words []string, allowed ...string) (o options, err error) {
	o = options{by: 1, lower: math.MinInt64, upper: math.MaxInt64, count: scanDefault, pattern: "*", database: -1}
	for expiryName := ""; len(words) > 0 && err == nil; words = words[1:] {
		name := strings.ToUpper(words[0])
		if !slices.Contains(allowed, name) {
			return o, &replyError{"ERR", "option", "syntax error: the option " + quote(words[0]) + " is not supported; use " + strings.Join(allowed, ", ")}
		}
		if name == "KEEPTTL" || name == "PERSIST" || name == "EX" || name == "PX" || timeUnit(name).isAbsolute() {
			if expiryName != "" && expiryName != name {
				return o, errors.New("syntax error: the options name more than one expiry")
			}
			expiryName = name
		}
		if name == "PERSIST" {
			o.expiry.Rule = counter.ExpireNever
			continue
		} else if o.setFlag(name) {
			continue
		}
		if words = words[1:]; len(words) == 0 {
			return o, errors.New("syntax error: " + name + " needs a value")
		}
		err = o.setValue(name, words[0])
	}
	return o, err
}

// setFlag reports false for an option that takes a value.
func (o *options) setFlag(name string) bool {
	at := slices.Index([]string{"NX", "XX", "GT", "LT", "GET", "KEEPTTL", "SATURATE", "ENX", "NOVALUES", "REPLACE"}, name)
	if at >= 0 {
		*[]*bool{&o.nx, &o.xx, &o.gt, &o.lt, &o.get, &o.keepTTL, &o.saturate, &o.enx, &o.noValues, &o.replace}[at] = true
	}
	return at >= 0
}

func (o *options) setValue(name, text string) (err error) {
	switch name {
	case "MATCH":
		o.pattern, err = text, checkGlob(text)
	case "TYPE":
		o.keyType = strings.ToLower(text)
	case "DB":
		o.database, err = parseDatabase(text)
	case "COUNT":
		o.count, err = parseInt(text)
	case "BYINT":
		o.by, err = parseInt(text)
	case "LBOUND":
		o.hasLower = true
		o.lower, err = parseInt(text)
	case "UBOUND":
		o.hasUpper = true
		o.upper, err = parseInt(text)
	default:
		if o.expiry, err = timeUnit(name).parse(text); err == nil && o.expiry.Ms <= 0 {
			err = errExpireTime
		}
	}
	return err
}

// timeUnit is EX, PX, EXAT or PXAT.
type timeUnit string

func (u timeUnit) isAbsolute() bool { return u == "EXAT" || u == "PXAT" }

func (u timeUnit) milliseconds() int64 {
	if u[0] == 'P' {
		return 1
	}
	return 1000
}

// parse reads a number of this unit. The result can be in the past.
func (u timeUnit) parse(text string) (counter.Expiry, error) {
	count, err := parseInt(text)
	factor := u.milliseconds()
	if count > math.MaxInt64/factor || count < math.MinInt64/factor {
		return counter.Expiry{}, errExpireTime
	}
	if u.isAbsolute() {
		return counter.Expiry{Rule: counter.ExpireAt, Ms: count * factor}, err
	}
	return counter.Expiry{Rule: counter.ExpireAfter, Ms: count * factor}, err
}
