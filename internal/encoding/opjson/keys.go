package opjson

import (
	"slices"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// Lists of keys in queries and bodies name each key once.

// AppendKey checks a key and appends it to a list.
func AppendKey(keys []string, key string) ([]string, *counter.Error) {
	if err := counter.CheckKey(key); err != nil {
		return nil, err
	}
	if slices.Contains(keys, key) {
		return nil, counter.Errorf(counter.InvalidRequest, "the key %s is named twice; name each key once", hint.Shorten(key))
	}
	if len(keys) == counter.DeleteKeysMax {
		return nil, counter.Errorf(counter.InvalidRequest, "more than %d keys are named", counter.DeleteKeysMax)
	}
	return append(keys, key), nil
}

// DistinctKeys reads ["like", "unlike"]. The result is not nil.
func (d *Decoder) DistinctKeys(param string) ([]string, *counter.Error) {
	keys := []string{}
	err := d.Elements(param, func(int) *counter.Error {
		key, err := d.Text(param)
		if err != nil {
			return err
		}
		if keys, err = AppendKey(keys, key); err != nil {
			return err.WithParam(param)
		}
		return nil
	})
	return keys, err
}
