package dataset

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/storage/archive"
)

var sopName = regexp.MustCompile(`^\d{12}_\d+\.JPG$`)

// asBenchmark returns how to read a Parquet copy of SOP, CUB or Cars196, and the classes of its label column in their order. The
// layout is LayoutTable for other files.
func (r Reading) asBenchmark(table *archive.Table) (Reading, []string) {
	var classes []string
	if c := r.findColumns(table.Columns); c.has(columnLabel) {
		classes = table.Classes[c.header[c.at[columnLabel]]]
	}
	has := func(n int, word string) bool {
		return len(classes) == n && strings.Contains(strings.ToLower(classes[0]+" "+classes[1]), word)
	}
	const product = "item_id"
	products := slices.Contains(table.Columns, product) && cmp.Or(r.Label, product) == product
	switch names, _ := imageNames(table); { // who reads the rows meets the error, too
	case r.Layout == LayoutSOP || r.Layout == LayoutCUB || r.Layout == LayoutCars:
	case cmp.Or(r.Layout, LayoutAuto) != LayoutAuto:
		r.Layout = LayoutTable
	case products && len(names) > 0 && sopName.MatchString(names[0]):
		r.Layout = LayoutSOP
	case has(200, "albatross"):
		r.Layout = LayoutCUB
	case has(196, "acura"):
		r.Layout = LayoutCars
	default:
		r.Layout = LayoutTable
	}
	if r.Layout == LayoutSOP && products {
		r.Label = product
	}
	return r, classes
}

// numberClasses gives the classes of a benchmark their published order: that of the rows for SOP, and otherwise that of the labels.
func numberClasses(layout string, items []item, classes []string) {
	var products numbering
	for i := 0; i < len(items) && layout != LayoutTable; i++ {
		switch c := &items[i].class; {
		case layout == LayoutSOP:
			c.number = int64(products.of(c.name))
		case classes != nil:
			c.number = int64(slices.Index(classes, c.name))
		default:
			c.number, _ = strconv.ParseInt(c.name, 10, 64) // names sort by themselves
		}
	}
}
