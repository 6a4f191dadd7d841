package dataset

import (
	"fmt"
	"image"
	"math"
	"slices"
	"strconv"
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

// boxColumns are the names of left, top, right and bottom of a bounding box, or of left, top, width and height.
var boxColumns = []struct {
	names [4]string
	sizes bool
}{
	{[4]string{"x_1", "y_1", "x_2", "y_2"}, false}, {[4]string{"x1", "y1", "x2", "y2"}, false},
	{[4]string{"xmin", "ymin", "xmax", "ymax"}, false}, {[4]string{"x_min", "y_min", "x_max", "y_max"}, false},
	{[4]string{"bbox_x1", "bbox_y1", "bbox_x2", "bbox_y2"}, false},
	{[4]string{"x", "y", "width", "height"}, true}, {[4]string{"x", "y", "w", "h"}, true}, {[4]string{"bbox_x", "bbox_y", "bbox_w", "bbox_h"}, true},
}

// columns says where a table has what.
type columns struct {
	header []string
	at     map[string]int // of the columns that are there
	box    []int          // nil without
	sizes  bool           // its last two are width and height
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
	for _, b := range boxColumns {
		if !r.Legacy && c.box == nil && !slices.ContainsFunc(b.names[:], func(name string) bool { return !slices.Contains(keys, name) }) {
			for _, name := range b.names {
				i := slices.Index(keys, name)
				c.box, c.sizes, keys[i] = append(c.box, i), b.sizes, ""
			}
		}
	}
	if left := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k == "" }); !c.has(columnLabel) && r.Label == "" {
		if len(left) == 1 && !c.has(columnSuper) {
			take(columnLabel, left[0])
		} else if len(left) == 0 && c.has(columnSuper) {
			c.at[columnLabel] = c.at[columnSuper]
			delete(c.at, columnSuper)
		}
	}
	if !r.Legacy { // last, as the only other column is the label, whatever its name
		take(columnGroup, append([]string{columnGroup}, otherNames[columnGroup]...)...)
	}
	return c
}

func (c columns) has(column string) bool {
	_, ok := c.at[column]
	return ok
}

// names lists the columns as the table calls them.
func (c columns) names() string { return clip(strings.Join(c.header, ", ")) }

// taken says which columns count, unless all have the names that the documents give them.
func (c columns) taken() string {
	var all []string
	for _, column := range []string{columnPath, columnLabel, columnCamera, columnSuper, columnGroup} {
		if at, ok := c.at[column]; ok && columnKey(c.header[at]) != column {
			all = append(all, fmt.Sprintf("%s is the %s", clip(c.header[at]), strings.ReplaceAll(column, "_", " ")))
		}
	}
	if c.box != nil {
		all = append(all, fmt.Sprintf("images are cropped to the box in %s, %s, %s and %s", c.header[c.box[0]], c.header[c.box[1]], c.header[c.box[2]], c.header[c.box[3]]))
	}
	return strings.Join(all, ", ")
}

// parseBox reads the bounding box of a line, in pixels; it is empty if its cells are.
func (c columns) parseBox(fields []string) (image.Rectangle, error) {
	var v [4]float64
	var cells []string
	for _, at := range c.box {
		cells = append(cells, strings.TrimSpace(fields[at]))
	}
	if strings.Join(cells, "") == "" {
		return image.Rectangle{}, nil
	}
	wrong := fmt.Errorf("the bounding box is %s; it must be four numbers of pixels that enclose an area, or be empty", clip(strings.Join(cells, " ")))
	for i, cell := range cells {
		var err error
		if v[i], err = strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64); err != nil || !(math.Abs(v[i]) < 1<<24) {
			return image.Rectangle{}, wrong
		}
	}
	if c.sizes {
		v[2], v[3] = v[0]+v[2], v[1]+v[3]
	}
	if v[2]-v[0] <= 1 || v[3]-v[1] <= 1 { // also fractions of the image's size
		return image.Rectangle{}, wrong
	}
	return image.Rect(int(math.Floor(v[0])), int(math.Floor(v[1])), int(math.Ceil(v[2])), int(math.Ceil(v[3]))), nil
}
