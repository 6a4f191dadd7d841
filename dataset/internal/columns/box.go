package columns

import (
	"fmt"
	"image"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// BoxColumns are the names of left, top, right and bottom of a bounding box, or of left, top, width and height.
var BoxColumns = []struct {
	Names [4]string
	sizes bool
}{
	{[4]string{"x_1", "y_1", "x_2", "y_2"}, false}, {[4]string{"x1", "y1", "x2", "y2"}, false},
	{[4]string{"xmin", "ymin", "xmax", "ymax"}, false}, {[4]string{"x_min", "y_min", "x_max", "y_max"}, false},
	{[4]string{"bbox_x1", "bbox_y1", "bbox_x2", "bbox_y2"}, false},
	{[4]string{"x", "y", "width", "height"}, true}, {[4]string{"x", "y", "w", "h"}, true}, {[4]string{"bbox_x", "bbox_y", "bbox_w", "bbox_h"}, true},
}

// findBox finds the columns of a bounding box, and clears their entries in keys. A box has four columns, or one column with
// [x, y, width, height], as in COCO.
func (c *Columns) findBox(keys []string) {
	for _, b := range BoxColumns {
		if !slices.ContainsFunc(b.Names[:], func(name string) bool { return !slices.Contains(keys, name) }) {
			for _, name := range b.Names {
				i := slices.Index(keys, name)
				c.Box, c.sizes, keys[i] = append(c.Box, i), b.sizes, ""
			}
			return
		}
	}
	if i := slices.Index(keys, "bbox"); i >= 0 {
		c.Box, c.sizes, keys[i] = []int{i}, true, ""
	}
}

// ParseBox reads the bounding box of a line, in pixels. The box is empty if its cells are empty.
func (c Columns) ParseBox(fields []string) (image.Rectangle, error) {
	var v [4]float64
	var cells []string
	for _, at := range c.Box {
		cells = append(cells, strings.TrimSpace(fields[at]))
	}
	if len(cells) == 1 {
		cells = strings.FieldsFunc(cells[0], func(r rune) bool { return strings.ContainsRune("[](),; ", r) })
	}
	if strings.Join(cells, "") == "" {
		return image.Rectangle{}, nil
	}
	wrong := fmt.Errorf("the bounding box is %s; it must be four numbers of pixels that enclose an area, or be empty; rename the columns to ignore boxes", phrase.Clip(strings.Join(cells, " ")))
	if len(cells) != len(v) {
		return image.Rectangle{}, wrong
	}
	for i, cell := range cells {
		var err error
		if v[i], err = strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64); err != nil || !(math.Abs(v[i]) < 1<<24) {
			return image.Rectangle{}, wrong
		}
	}
	if c.sizes {
		v[2], v[3] = v[0]+v[2], v[1]+v[3]
	}
	if v[2]-v[0] <= 1 || v[3]-v[1] <= 1 { // This also refuses boxes that are given as fractions of the image's size.
		return image.Rectangle{}, wrong
	}
	return image.Rect(int(math.Floor(v[0])), int(math.Floor(v[1])), int(math.Ceil(v[2])), int(math.Ceil(v[3]))), nil
}
