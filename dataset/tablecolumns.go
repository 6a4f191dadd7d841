package dataset

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The columns of a table.
const (
	columnPath   = "path"
	columnLabel  = "label"
	columnSplit  = "split"
	columnCamera = "camera"
	columnSuper  = "super_class"
	columnGroup  = "group"

	// Some programs write these for what they call validation; of a table without them, both are empty.
	columnQuery   = "is_query"
	columnGallery = "is_gallery"
)

// otherNames are what people and programs call a column, the likeliest first.
var otherNames = map[string][]string{
	columnPath:   {"file_name", "filename", "file_path", "filepath", "image_path", "img_path", "file", "image", "image_name", "img", "fname", "image_id", "img_id", "id"},
	columnLabel:  {"labels", "class", "class_name", "class_id", "label_group", "individual_id", "identity", "person_id", "pid", "product_id", "item_id", "landmark_id", "target"},
	columnCamera: {"camera_id", "camid", "cam_id", "cam"},
	columnGroup:  {"group_id", "sequence", "sequence_id", "seq_id", "video", "video_id", "recording", "recording_id", "tracklet", "tracklet_id"},
	columnSuper:  {"super_class_id", "superclass", "supercategory", "coarse_label", "category"},
}

// meaningful matches the keys of columns that may hold a label, a split, a camera or a box.
var meaningful = regexp.MustCompile(`label|class|categor|identity|species|split|(^|_)(fold|set|subset|partition|cam|camera|roi)($|_)|box`)

// oneHotTable is what Roboflow calls a table with a column for each class.
const oneHotTable = "_classes.csv"

// columns says where a table has what.
type columns struct {
	header   []string
	place    headerLine     // of the header in a CSV file
	at       map[string]int // of the columns that are there
	box      []int          // nil without
	sizes    bool           // its last two are width and height
	oneHot   bool           // every other column is a class, with 1 for its images
	guessed  bool           // the label is the only other column
	repeated []string       // numbers of the lines that repeat an earlier one
	shared   []string       // numbers of those that differ from it only in other columns
	unused   []string       // look like labels, splits, cameras or boxes

	images       string // images says which column of a Parquet file has the images, if that needs saying.
	withoutImage int    // withoutImage counts the rows whose image is null.
}

// columnKey is the name of a column without case and with _ between its words.
func columnKey(name string) string {
	return strings.ToLower(strings.NewReplacer(" ", "_", "-", "_").Replace(strings.TrimSpace(strings.TrimPrefix(name, "\ufeff"))))
}

// findColumns reads the first line of a table. The label is in the column that r names, or that has a usual name, or in the only
// other one.
func (r Reading) findColumns(header []string) columns {
	c, keys := columns{header: slices.Clone(header), at: map[string]int{}}, make([]string, len(header))
	for i, name := range header {
		keys[i] = columnKey(name)
	}
	take := func(column string, names ...string) {
		for _, name := range names {
			if i := slices.Index(keys, name); i >= 0 {
				c.at[column], keys[i] = i, ""
				return
			}
		}
	}
	if r.Label != "" {
		take(columnLabel, columnKey(r.Label))
	}
	wanted := []string{columnPath, columnLabel, columnSplit, columnQuery, columnGallery, columnCamera, columnSuper}
	if r.Legacy {
		wanted = wanted[:5]
	}
	for _, column := range wanted {
		if column != columnLabel || r.Label == "" {
			take(column, append([]string{column}, otherNames[column]...)...)
		}
	}
	if !r.Legacy {
		c.findBox(keys)
	}
	if left := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k == "" }); !c.has(columnLabel) && r.Label == "" {
		if len(left) == 1 && !c.has(columnSuper) {
			take(columnLabel, left[0])
			c.guessed = true
		} else if len(left) == 0 && c.has(columnSuper) {
			c.at[columnLabel] = c.at[columnSuper]
			delete(c.at, columnSuper)
		}
	}
	if !r.Legacy { // last, as the only other column is the label, whatever its name
		take(columnGroup, append([]string{columnGroup}, otherNames[columnGroup]...)...)
	}
	for i, key := range keys {
		if meaningful.MatchString(key) {
			c.unused = append(c.unused, clip(header[i]))
		}
	}
	return c
}

func (c columns) has(column string) bool {
	_, ok := c.at[column]
	return ok
}

// names lists the columns as the table calls them.
func (c columns) names() string {
	const most = 50
	var names []string
	for _, name := range c.header[:min(most, len(c.header))] {
		names = append(names, clip(name))
	}
	if len(c.header) > most {
		names = append(names, fmt.Sprintf("and %d more", len(c.header)-most))
	}
	return strings.Join(names, ", ")
}

// taken says which columns count, unless all have the names that the documents give them.
func (c columns) taken() string {
	var all []string
	if c.images != "" {
		all = append(all, c.images)
	}
	for _, column := range []string{columnPath, columnLabel, columnCamera, columnSuper, columnGroup} {
		if at, ok := c.at[column]; ok && columnKey(c.header[at]) != column {
			all = append(all, fmt.Sprintf("%s is the %s", clip(c.header[at]), strings.ReplaceAll(column, "_", " ")))
		}
	}
	if len(c.box) == 1 {
		all = append(all, fmt.Sprintf("images are cropped to the box in %s, read as [x, y, width, height]", c.header[c.box[0]]))
	} else if c.box != nil {
		all = append(all, fmt.Sprintf("images are cropped to the box in %s, %s, %s and %s", c.header[c.box[0]], c.header[c.box[1]], c.header[c.box[2]], c.header[c.box[3]]))
	}
	if len(c.unused) > 0 {
		all = append(all, fmt.Sprintf("%s %s not used", firstOf(c.unused), word(len(c.unused), "is", "are")))
	}
	return strings.Join(all, ", ")
}

// hotClass names the columns of a one-hot line that have a 1.
func (c columns) hotClass(fields []string) string {
	var names []string
	for i, cell := range fields {
		if i != c.at[columnPath] && isTrue(strings.TrimSpace(cell)) {
			names = append(names, strings.TrimSpace(c.header[i]))
		}
	}
	return strings.Join(names, " + ")
}
