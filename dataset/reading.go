package dataset

// Reading says where the labels of a set are. The zero Reading detects it.
type Reading struct {
	// Layout is one of Layouts; "" is LayoutAuto.
	Layout string
	// Pattern is a regular expression that finds the class in the name of a file (LayoutNames): in its group "label", or else in its
	// first. Groups "camera" and "group" are optional. A pattern with a slash is matched with the path below the folder of the split.
	Pattern string
	// Label is the column of a table that has the class.
	Label string
	// Legacy reads as the first two releases did, so that their runs keep their classes: these are the folders directly below the
	// path, unless Layout says otherwise, and a table has no cameras, bounding boxes or super classes.
	Legacy bool
}

// Open opens the set at path with the given layout, see Reading.Open.
func Open(path, layout string) (*Set, error) { return Reading{Layout: layout}.Open(path) }

// OpenImages opens the images at path with the given layout, see Reading.OpenImages.
func OpenImages(path, layout string) (*Set, error) { return Reading{Layout: layout}.OpenImages(path) }
