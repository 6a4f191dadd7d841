package dataset

import (
	"cmp"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
)

// Relations reads the camera and the group of an image from its path and its columns, as an index of embeddings keeps them.
type Relations = layouts.Relations

// Relations returns the Relations for images that were read with r and have the given columns. inNames says that the images had
// cameras, which may be in their file names.
func (r Reading) Relations(columns []string, inNames bool) Relations {
	return r.readerOf(listing.FS{}, skipCells).NewRelations(columns, inNames)
}

// Origin returns the layout that the files of a set have, or had when they were packed, and the pattern that has given their classes.
func (s *Set) Origin() Reading {
	return Reading{Layout: cmp.Or(s.packedLayout, s.Layout), Pattern: s.pattern}
}
