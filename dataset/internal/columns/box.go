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
	Names    [4]string
	hasSizes bool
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
		isMissing := func(name string) bool { return !slices.Contains(keys, name) }
		if slices.ContainsFunc(b.Names[:], isMissing) {
			continue
		}
		for _, name := range b.Names {
			i := slices.Index(keys, name)
			c.Box = append(c.Box, i)
			keys[i] = ""
		}
		c.hasSizes = b.hasSizes
		return
	}
	if i := slices.Index(keys, "bbox"); i >= 0 {
		c.Box = []int{i}
		c.hasSizes = true
		keys[i] = ""
	}
}

// ParseBox reads the bounding box of a line, in pixels. The box is empty if its cells are empty.
func (c Columns) ParseBox(fields []string) (image.Rectangle, error) {
	var numbers [4]float64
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
	errInvalid := fmt.Errorf("the bounding box is %s; it must be four numbers of pixels that make it more than one pixel wide and high, "+
		"or be empty; rename the columns to ignore boxes", phrase.Clip(strings.Join(cells, " ")))
	if len(cells) != len(numbers) {
		return image.Rectangle{}, errInvalid
	}
	const maxCoordinate = 1 << 24
	for i, cell := range cells {
		number, err := strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64) // A comma may be the decimal sign.
		if err != nil || math.IsNaN(number) || math.Abs(number) >= maxCoordinate {
			return image.Rectangle{}, errInvalid
		}
		numbers[i] = number
	}
	left, top, right, bottom := numbers[0], numbers[1], numbers[2], numbers[3]
	if c.hasSizes {
		right += left
		bottom += top
	}
	if right-left <= 1 || bottom-top <= 1 { // This also refuses boxes that are given as fractions of the image's size.
		return image.Rectangle{}, errInvalid
	}
	return image.Rect(int(math.Floor(left)), int(math.Floor(top)), int(math.Ceil(right)), int(math.Ceil(bottom))), nil
}
