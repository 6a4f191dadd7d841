package layouts

import (
	"regexp"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

// Relations reads the camera and the group of an image from what an index keeps of it.
type Relations struct {
	camera, group string    // names of the columns, or ""
	pattern       *labeller // pattern is nil unless the user gave one.
	names         []*regexp.Regexp
}

// NewRelations returns the Relations for an index with the given columns. inNames says that the dataset had cameras, which may be in
// the names of its files.
func (r Reader) NewRelations(header []string, inNames bool) Relations {
	found := r.Find(header, columns.NoColumn)
	rel := Relations{camera: found.NameOf(columns.Camera), group: found.NameOf(columns.Group)}
	if pattern, err := parsePattern(r.Pattern); err == nil {
		rel.pattern = &labeller{layout: Names, pattern: pattern}
	} else if inNames {
		rel.names = []*regexp.Regexp{identityAndCamera, identityAndCapital, msmtName}
	}
	return rel
}

// Of returns the names of the camera and the group of an image, which are empty if it has none. cell reads a column of its row.
func (rel Relations) Of(path, label string, cell func(column string) string) (camera, group string) {
	if rel.pattern != nil {
		camera, group = rel.inPattern(path, label)
	}
	if camera == "" && rel.camera != "" {
		camera = cell(rel.camera)
	}
	if group == "" && rel.group != "" {
		group = cell(rel.group)
	}
	for _, name := range rel.names {
		if camera == "" {
			camera = (&labeller{pattern: name}).capture(path, "camera")
		}
	}
	return rows.Canonical(camera), rows.Canonical(group)
}

// inPattern returns the camera and the group that the pattern finds. It uses the longest end of the path in which the pattern finds label.
func (rel Relations) inPattern(path, label string) (camera, group string) {
	for more := true; more; _, path, more = strings.Cut(path, "/") {
		if rows.Canonical(rel.pattern.classOfPath(path)) == rows.Canonical(label) {
			return rel.pattern.capture(path, "camera"), rel.pattern.groupName(path)
		}
	}
	return "", ""
}
