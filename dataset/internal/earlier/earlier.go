// Package earlier has the rules by which earlier releases read a dataset, so that their runs keep their images and classes.
// Other packages ask for a rule, and never for a version.
package earlier

// Rules are the ways in which a dataset is read as an earlier release did. For the latest version, all are false.
type Rules struct {
	// UnlabelledIsAClass says that a folder "unlabelled" is a class like any other.
	UnlabelledIsAClass bool
	// SingleImageCatalogues says that it is a class if any class beside it has a second image.
	SingleImageCatalogues bool
}

// Of returns the rules of a recipe's version. 0 is the latest.
func Of(version int) Rules {
	before := func(first int) bool { return version > 0 && version < first }
	return Rules{
		UnlabelledIsAClass:    before(6),
		SingleImageCatalogues: before(7),
	}
}
