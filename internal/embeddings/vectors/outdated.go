package vectors

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Outdated says which vectors of a file this version would make differently; it is empty if there are none.
func (s *Set) Outdated(file string) string {
	var flaws []string
	if pale := s.countPale(); pale > 0 {
		flaws = append(flaws, fmt.Sprintf("its WebP images (%d) with pale colours", pale))
	}
	if row := s.findBlank(); row >= 0 {
		flaws = append(flaws, fmt.Sprintf("white images on a transparent ground, such as %s, as blank", s.Paths[row]))
	}
	if flaws == nil {
		return ""
	}
	return fmt.Sprintf("An earlier version made %s and may have read %s; `metrix embed --update` embeds them again.", file, strings.Join(flaws, ", and "))
}

// countPale counts the WebP images of an index of format 0, whose release decoded lossy WebP files with pale colours.
func (t *Table) countPale() (pale int) {
	for _, path := range t.Paths {
		if t.Format == 0 && strings.EqualFold(filepath.Ext(path), ".webp") {
			pale++
		}
	}
	return pale
}

// findBlank returns a row whose transparent image may have become blank over a white background, or -1. Such rows have equal
// vectors, although their files differ.
func (s *Set) findBlank() int {
	if s.BlackGrounds {
		return -1
	}
	vector := func(row int) []float32 { return s.X[row*s.Dim:][:s.Dim] }
	// The first and last values of a vector serve as its hash.
	rowByEnds := map[[2]float32]int{}
	for row, key := range s.Contents {
		if !slices.Contains([]string{".png", ".webp", ".gif"}, strings.ToLower(filepath.Ext(s.Paths[row]))) {
			continue
		}
		ends := [2]float32{vector(row)[0], vector(row)[s.Dim-1]}
		if other, found := rowByEnds[ends]; found && s.Contents[other] != key && slices.Equal(vector(other), vector(row)) {
			return other
		}
		rowByEnds[ends] = row
	}
	return -1
}
