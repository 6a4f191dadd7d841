package layouts

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/textfile"
)

// ClassNamesFile has the name of class n on line n, from 0, as CLIP_benchmark writes it beside its shards.
const ClassNamesFile = "classnames.txt"

// highestNumber returns the highest label of some rows as a number, or math.MaxInt if a label is not a plain number of 0 or more.
// No ClassNamesFile has that many lines, so such labels get no names. A row without a label counts as 0.
func highestNumber(items []rows.Row) (highest int) {
	for _, it := range items {
		label := cmp.Or(it.Class.Name, "0")
		number, _ := strconv.Atoi(label) // The next line catches a label that is not a number.
		if number < 0 || strconv.Itoa(number) != label {
			return math.MaxInt
		}
		highest = max(highest, number)
	}
	return highest
}

// classNames maps the numbers in .cls files to the labels in the ClassNamesFile of dir. A label keeps its number, as in "7" to "7 boot",
// so that the classes keep their order, and two with one name stay apart.
//
// It returns nil, and the labels stay numbers, if they are not from .cls files, or if the file cannot be read or has no line for the
// highest number. A wrong encoding is an error, unless r.Verbatim is set.
func (r Reader) classNames(s *Survey, dir string, highest int) (map[string]string, error) {
	const maxFileBytes = 64 << 20
	if s.labelKey != ".cls" {
		return nil, nil
	}
	file := filepath.Join(dir, ClassNamesFile)
	data, readErr := s.Tree.ReadFile(file, maxFileBytes)
	text, decodeErr := textfile.Decode(file, data)
	if readErr == nil && r.isMiswritten(decodeErr) {
		return nil, decodeErr
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	if readErr != nil || decodeErr != nil || highest >= len(lines) {
		return nil, nil // notePassed then says that the file is not used.
	}
	names := map[string]string{}
	for number, line := range lines {
		names[strconv.Itoa(number)] = strings.TrimSpace(fmt.Sprintf("%d %s", number, strings.TrimSpace(line)))
	}
	s.Notes.Add("the names of the classes are those of %s", listing.Absolute(file))
	s.mention(file) // This keeps notePassed from listing the file as unused.
	return names, nil
}

// nameClasses replaces the numeric labels of the rows with those of classNames. A label that classNames does not map stays.
func (r Reader) nameClasses(s *Survey, dir string) error {
	names, err := r.classNames(s, dir, highestNumber(s.items))
	for i, it := range s.items {
		s.items[i].Class.Name = cmp.Or(names[it.Class.Name], it.Class.Name)
	}
	return err
}
