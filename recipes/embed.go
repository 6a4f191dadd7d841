// Package recipes embeds the built-in recipes of this folder, so that the program has them wherever it runs.
package recipes

import (
	"embed"
	"io/fs"
	"path"
	"strings"
)

//go:embed *.yaml */*.yaml
var files embed.FS

// Names lists the recipes: "demo", "cub/contrastive_baseline" and so on. The recipes in base, which others only extend, are left out.
func Names() []string {
	var names []string
	for _, pattern := range []string{"*.yaml", "*/*.yaml"} {
		found, _ := fs.Glob(files, pattern) // the patterns are valid
		for _, file := range found {
			if path.Dir(file) != "base" {
				names = append(names, strings.TrimSuffix(file, ".yaml"))
			}
		}
	}
	return names
}

// Find returns the text of a built-in recipe, and the path of its file in the project. For example, the names "demo" and
// "recipes/demo.yaml" both give the path "recipes/demo.yaml".
func Find(name string) (file string, text []byte, ok bool) {
	name = strings.TrimPrefix(path.Clean(strings.ReplaceAll(name, `\`, "/")), "recipes/")
	if path.Ext(name) != ".yaml" {
		name += ".yaml"
	}
	text, err := files.ReadFile(name)
	return path.Join("recipes", name), text, err == nil
}
