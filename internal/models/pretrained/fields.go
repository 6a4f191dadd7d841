package pretrained

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// fields reads an object of a configuration file. A field that is missing or null has its default. The first field whose value
// metrix cannot honour is refused by name; reading goes on, so that callers check only once.
type fields struct {
	where   string // the file and the path in it, as the beginning of a message
	values  map[string]any
	used    map[string]bool // the keys that have been read; see unread
	refusal *error          // shared with nested objects
}

func parseFields(file string, text []byte) (fields, error) {
	f := fields{where: file + " has ", used: map[string]bool{}, refusal: new(error)}
	if disk.IsLFSPointer(text) {
		return f, fmt.Errorf("%s is a pointer of Git LFS in place of the file; fetch it with `git lfs pull`", file)
	}
	if err := json.Unmarshal(text, &f.values); err != nil {
		return f, fmt.Errorf("%s cannot be read: %w", file, err)
	}
	return f, nil
}

// withOwnRefusal returns the same object with a refusal of its own, which is still empty.
func (f fields) withOwnRefusal() fields {
	f.refusal = new(error)
	return f
}

func (f fields) err() error { return *f.refusal }

func (f fields) has(key string) bool { return f.values[key] != nil }

// get returns the value of a field, or nil, and marks the field as read.
func (f fields) get(key string) any {
	f.used[key] = true
	return f.values[key]
}

// refuse notes that metrix cannot honour a field, and why.
func (f fields) refuse(key, why string, args ...any) {
	if f.err() == nil {
		*f.refusal = fmt.Errorf("%s%.60s: %.80s; %s", f.where, strings.Trim(show(key), `"`), show(f.values[key]), fmt.Sprintf(why, args...))
	}
}

// show writes a value as JSON, for messages and for comparing values of different Go types.
func show(value any) string {
	text, _ := json.Marshal(value) // it has come from JSON
	return string(text)
}

// typed returns a field that must have the JSON type T, which kind names in the refusal. A missing field gives fallback.
func typed[T any](f fields, key, kind string, fallback T) T {
	v, ok := f.get(key).(T)
	if ok {
		return v
	}
	if f.has(key) {
		f.refuse(key, "it must be %s", kind)
	}
	return fallback
}

func (f fields) text(key, fallback string) string    { return typed(f, key, "a string", fallback) }
func (f fields) flag(key string, fallback bool) bool { return typed(f, key, "a boolean", fallback) }

func (f fields) number(key string, fallback float64) float64 {
	return typed(f, key, "a number", fallback)
}

// object returns a nested object, which is empty if the field is missing.
func (f fields) object(key string) fields {
	return fields{f.where + key + ".", typed(f, key, "an object", map[string]any{}), map[string]bool{}, f.refusal}
}

// numbers returns a list of n numbers. A single number stands for n equal ones.
func (f fields) numbers(key string, n int, fallback []float64) []float64 {
	if !f.has(key) {
		return fallback
	}
	list, ok := f.get(key).([]any)
	if !ok {
		list = slices.Repeat([]any{f.get(key)}, n)
	}
	var all []float64
	for _, v := range list {
		if x, ok := v.(float64); ok {
			all = append(all, x)
		}
	}
	if len(all) != n || len(list) != n {
		f.refuse(key, "it must be %d numbers", n)
		return fallback
	}
	return all
}

// maxInteger is more than any size or count in a model's configuration.
const maxInteger = 1 << 24

// integers returns a list of non-negative integers that is as long as its default, fallback.
func (f fields) integers(key string, fallback ...int) (all []int) {
	for _, x := range f.numbers(key, len(fallback), nil) {
		if x != math.Trunc(x) || x < 0 || x > maxInteger {
			f.refuse(key, "it must count something")
			return fallback
		}
		all = append(all, int(x))
	}
	if all == nil {
		return fallback
	}
	return all
}

func (f fields) integer(key string, fallback int) int { return f.integers(key, fallback)[0] }

// side returns the side of a square, which is a number or a pair.
func (f fields) side(key string, fallback int) int {
	pair := f.integers(key, fallback, fallback)
	if pair[0] != pair[1] {
		f.refuse(key, "metrix takes only squares from this file")
	}
	return pair[0]
}

// expect refuses a field that is present and has none of the values that metrix supports.
func (f fields) expect(key string, values ...any) {
	if got := f.get(key); got != nil && !slices.ContainsFunc(values, func(v any) bool { return show(v) == show(got) }) {
		f.refuse(key, "metrix computes with %s", show(values[0]))
	}
}

// expectOr is expect for a field whose default in the other library may be unsupported. A missing field is checked as that default.
func (f fields) expectOr(key string, libraryDefault any, values ...any) {
	if !f.has(key) {
		f.values[key] = libraryDefault
	}
	f.expect(key, values...)
}

// expectUnset refuses each of the fields that is set to anything but false, 0 or an empty value.
func (f fields) expectUnset(keys ...string) {
	for _, key := range keys {
		if v := f.get(key); v != nil && !reflect.ValueOf(v).IsZero() && show(v) != "{}" && show(v) != "[]" {
			f.refuse(key, "metrix does not support this")
		}
	}
}

// unread lists the fields that have not been read, except the harmless ones, which do not affect an embedding.
func (f fields) unread(harmless ...string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.values)), func(key string) bool {
		return f.used[key] || !f.has(key) || slices.Contains(harmless, key)
	})
}
