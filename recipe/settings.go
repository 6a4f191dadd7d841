package recipe

import (
	"slices"
	"strings"
)

// Settings writes the values of some keys as overrides, such as "optimizer.lr=0.001". They come in the order of Canonical, and
// not in that of keys.
func (r *Recipe) Settings(keys ...string) []string {
	return slices.DeleteFunc(settings(r, ""), func(s string) bool {
		key, _, _ := strings.Cut(s, "=")
		return !slices.Contains(keys, key)
	})
}

// settings writes every key of a section as an override. path is the section's own path, which is "" for the whole recipe.
func settings(s section, path string) (all []string) {
	eachKey(s, path, func(key string, f field) { all = append(all, key+"="+encodeValue(f.value)) })
	return all
}

// fieldAt returns the field at a path, which must exist.
func fieldAt(s section, path string) field { return findField(s, path, section.fields) }

// findField is fieldAt with a function that lists the fields of a section, so that the caller can supply lists that it has kept.
func findField(s section, path string, fieldsOf func(section) []field) field {
	key, rest, nested := strings.Cut(path, ".")
	fields := fieldsOf(s)
	f := fields[slices.IndexFunc(fields, func(f field) bool { return f.key == key })]
	if nested {
		return findField(f.value.(section), rest, fieldsOf)
	}
	return f
}

// eachKey visits all keys of a section, in the order of Canonical.
func eachKey(s section, path string, visit func(key string, f field)) {
	for _, f := range s.fields() {
		if sub, ok := f.value.(section); ok {
			eachKey(sub, join(path, f.key), visit)
			continue
		}
		visit(join(path, f.key), f)
	}
}

// value returns the value of a key, as a recipe writes it.
func (r *Recipe) value(key string) string { return encodeValue(fieldAt(r, key).value) }
