package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/recipe"
)

// ReadingOf returns how the run of a recipe has read the dataset at a path. It asks the first of some folders that has a stored split.
func (o *Opener) ReadingOf(ctx context.Context, path string, r *recipe.Recipe, folders ...string) dataset.Reading {
	for _, folder := range folders {
		if folder == "" || compat.LaterReading(r) == compat.Reading(r) {
			continue
		}
		if earlier, _ := ReadInventory(ctx, folder); earlier != nil { // Who needs the split meets the error, too.
			return o.readingBy(ctx, earlier, path, r)
		}
	}
	return compat.Reading(r)
}

// readingBy returns the recipe's own reading, unless only compat.LaterReading gives the classes of an inventory.
func (o *Opener) readingBy(ctx context.Context, earlier *Inventory, path string, r *recipe.Recipe) dataset.Reading {
	fits := func(reading dataset.Reading) bool {
		set, err := o.read(ctx, path, r, reading)
		return err == nil && earlier.hasClasses(set.Pool().Classes)
	}
	own, later := compat.Reading(r), compat.LaterReading(r)
	if later != own && len(earlier.images) > 0 && !fits(own) && fits(later) {
		return later
	}
	return own
}

// hasClasses reports whether the inventory has an image of each of some classes.
func (v *Inventory) hasClasses(classes []string) bool {
	has := map[string]bool{}
	for _, im := range v.images {
		has[im.Label] = true
	}
	return !slices.ContainsFunc(classes, func(name string) bool { return !has[disk.Text(name)] })
}
