package recipe

import (
	"embed"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"strings"
)

// This file makes the help on keys, and the JSON schema. A section is a pointer to one of the recipe's structs. Its method fields
// returns a field (field.go) for each key, whose value points to the Go field, or is a nested section. A few keys and values have two
// names: the released one, which stored recipes keep, and the one that is usual in machine learning, which documents show.

// source has the files that declare the recipe's structs. The explanation of a key is the comment of its Go field, so these files
// are part of the binary.
//
//go:embed data.go loss.go model.go recipe.go semi.go training.go
var source embed.FS

// Key explains a key of a recipe.
type Key struct {
	Path    string // such as optimizer.lr
	Default string // Default is the default value, as documents show it.
	Meaning string // Meaning is the comment of the key's Go field.
	Values  string // Values describes the valid values.
}

// Section explains a mapping of a recipe.
type Section struct {
	Path    string // Path is "" for the top-level keys.
	Meaning string // Meaning is the comment of the section's struct.
	Keys    []Key  // Keys leaves out the nested sections.
}

// Reference explains every key, in the order in which Recipe.Canonical writes them.
func Reference() []Section {
	var found []Section
	comments := commentsOf(source)
	var visit func(s section, path string)
	visit = func(s section, path string) {
		at := len(found) // the index of this section, whose keys come before its subsections
		found = append(found, Section{Path: path, Meaning: comments[reflect.TypeOf(s).Elem().Name()]})
		var subsections []field
		for _, f := range s.fields() {
			if _, ok := f.value.(section); ok {
				subsections = append(subsections, f)
				continue
			}
			found[at].Keys = append(found[at].Keys, f.explain(path, comments[goFieldName(s, f.value)]))
		}
		for _, f := range subsections {
			visit(f.value.(section), join(path, f.key))
		}
	}
	visit(Default(), "")
	return found
}

// explain makes the explanation of a field in a section. It shows the usual names of the key and its value, and adds the released
// names, which stored recipes use, if they differ.
func (f field) explain(sectionPath, meaning string) Key {
	k := Key{join(sectionPath, f.shownKey()), f.shownValue(), meaning, f.describeValid()}
	if f.usualKey != "" {
		k.Meaning += ". Also called " + join(sectionPath, f.key) + ", as in a run's recipe.yaml"
	}
	if usual := f.usualValue; usual.name != "" {
		k.Meaning += fmt.Sprintf(". A run's recipe.yaml has %q for %q", usual.released, usual.name)
	}
	return k
}

// usualPath returns the path of a key below the section s, with the key's released name replaced by its usual one (field.usualKey).
// An unknown path is returned unchanged.
func usualPath(s section, path string) string {
	key, rest, _ := strings.Cut(path, ".")
	for _, f := range s.fields() {
		if sub, ok := f.value.(section); ok && f.key == key && rest != "" {
			return key + "." + usualPath(sub, rest)
		} else if f.key == path {
			return f.shownKey()
		}
	}
	return path
}

// Explain returns the sections, with their keys, that a path names. The path is one key, a section with its subsections, or "" for
// the whole recipe.
func Explain(path string) ([]Section, error) {
	var found []Section
	var known []string // the paths from which a misspelt one gets a suggestion
	path = usualPath(Default(), path)
	for _, s := range Reference() {
		known = append(known, s.Path)
		if path == "" || s.Path == path || strings.HasPrefix(s.Path, path+".") {
			found = append(found, s)
			continue
		}
		for _, k := range s.Keys {
			known = append(known, k.Path)
			if k.Path == path {
				found = append(found, Section{Keys: []Key{k}})
			}
		}
	}
	if found == nil {
		return nil, fmt.Errorf("a recipe has no key %s%s; metrix help recipe lists all keys", quote(path), Suggestion(path, known))
	}
	return found, nil
}

// schema is a JSON schema (draft 7) or a part of one.
type schema map[string]any

// listOfNumbers returns the schema keywords for a list of exactly n numbers from lo to hi.
func listOfNumbers(n int, lo, hi float64) schema {
	return schema{"items": schema{"type": "number", "minimum": lo, "maximum": hi}, "minItems": n, "maxItems": n}
}

// Schema is a JSON schema of recipes, with which editors complete and check them. It cannot say how keys depend
// on each other.
func Schema() ([]byte, error) {
	s := schemaOf(Default(), commentsOf(source))
	s["$schema"], s["description"] = "http://json-schema.org/draft-07/schema#", "a run of metrix"
	// The key extends belongs to a recipe's file, and has no field in Recipe.
	s["properties"].(schema)["extends"] = schema{"type": "string", "description": "recipe whose keys this one changes: a path relative to this file, or the name of a built-in recipe"}
	b, err := json.MarshalIndent(s, "", " ")
	return append(b, '\n'), err
}

// schemaOf returns the schema of a section. comments is the result of commentsOf. s must have the default values.
func schemaOf(s section, comments map[string]string) schema {
	keys := schema{}
	for _, f := range s.fields() {
		if sub, ok := f.value.(section); ok {
			keys[f.key] = schemaOf(sub, comments)
			continue
		}
		property := schema{"description": comments[goFieldName(s, f.value)] + " (" + f.describeValid() + ")", "default": f.value}
		switch f.value.(type) {
		case *string:
			property["type"] = "string"
		case *float64:
			property["type"] = "number"
		case *[]float64, *[]int:
			property["type"] = "array"
		case *map[string]float64:
			property["type"], property["additionalProperties"] = "object", schema{"type": "number"}
		default:
			property["type"] = "integer"
		}
		for k, v := range f.schema() { // These keywords describe the valid values, such as their range.
			property[k] = v
		}
		keys[f.key], keys[f.shownKey()] = property, property // under both the released and the usual name
	}
	return schema{"type": "object", "description": comments[reflect.TypeOf(s).Elem().Name()], "properties": keys, "additionalProperties": false}
}

// goFieldName names the Go field of a section that value points to, as "Type.Field". That is its key in the result of commentsOf.
func goFieldName(s section, value any) string {
	v := reflect.ValueOf(s).Elem()
	for _, f := range reflect.VisibleFields(v.Type()) {
		if v.FieldByIndex(f.Index).Addr().Interface() == value {
			owner := v.Type()
			if len(f.Index) > 1 { // The field belongs to an embedded struct, which has its comment.
				owner = owner.FieldByIndex(f.Index[:1]).Type
			}
			return owner.Name() + "." + f.Name
		}
	}
	return ""
}

// commentsOf returns the comments of the structs and their fields, by "Type" and "Type.Field".
func commentsOf(source embed.FS) map[string]string {
	found := map[string]string{}
	fileSet := token.NewFileSet()
	entries, _ := source.ReadDir(".")
	for _, e := range entries {
		text, _ := source.ReadFile(e.Name())
		file, err := parser.ParseFile(fileSet, e.Name(), text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			continue // The file was compiled, so this does not happen.
		}
		for _, decl := range file.Decls {
			d, ok := decl.(*ast.GenDecl)
			if !ok || d.Tok != token.TYPE {
				continue
			}
			spec := d.Specs[0].(*ast.TypeSpec) // Each type must have a declaration of its own.
			found[spec.Name.Name] = strings.TrimSpace(d.Doc.Text())
			if s, ok := spec.Type.(*ast.StructType); ok {
				for _, f := range s.Fields.List {
					for _, n := range f.Names {
						found[spec.Name.Name+"."+n.Name] = strings.Join(strings.Fields(f.Doc.Text()+f.Comment.Text()), " ")
					}
				}
			}
		}
	}
	return found
}
