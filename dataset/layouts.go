package dataset

import (
	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/registry"
)

// Layout describes a custom arrangement of a dataset's files, which can be recognised from the files. Register adds it.
type Layout struct {
	// Name is the name of the layout in a recipe.
	Name string
	// Usual is the name of the folder that the published archive unpacks to; it may be "".
	Usual string
	// Has reports whether dir is the root of a set in this layout.
	Has func(dir string) bool
	// Open reads the files that list the set's images, but not the images. It must set the Name, Root, Layout, Train and Test of
	// the Set. The order of the images must follow from the files alone.
	Open func(dir string) (*Set, error)
	// Marks names the files that Has looks for. The error for a folder that lacks them includes this text.
	Marks string
	// Advice tells the user, in the same error, which folder to give.
	Advice string
}

var registeredLayouts registry.List[Layout]

// Register adds a layout that recipes can name. A program must call it before anything else. It panics if the name is taken.
func Register(l Layout) {
	takenNames := Layouts()
	registeredLayouts.Add("layout", l.Name, takenNames, l)
}

// Layouts returns the names of all layouts that Open accepts.
func Layouts() []string {
	names := []string{LayoutAuto}
	reader := layouts.Reader{Registered: registered()}
	for _, l := range reader.Known() { // Known lists the layouts of the built-in benchmarks, and the registered ones.
		names = append(names, l.Name)
	}
	return append(names, LayoutFolder, LayoutPack, LayoutNested, LayoutNames, LayoutTable)
}

// registered returns the registered layouts in the form in which package layouts recognises them. Open is left out, since
// openRegistered calls it.
func registered() (all []layouts.Indexed) {
	for _, l := range registeredLayouts.All() {
		all = append(all, layouts.Indexed{Name: l.Name, Usual: l.Usual, Has: l.Has, Marks: l.Marks, Advice: l.Advice})
	}
	return all
}

// openRegistered opens the set at root with a layout that Register has added. The set reads its images through the file tree of reader,
// and view completes it for training, embedding or packing.
func openRegistered(l Layout, root string, reader layouts.Reader, view viewer) (*Set, error) {
	set, err := l.Open(root)
	if err != nil {
		return nil, err
	}
	set.adoptTree(reader.FS)
	if len(set.Train.Images) == 0 {
		// The error is only recorded here, since the set can still serve uses that need no training images.
		set.refusal = errprefix.Dataset.Errorf("%s has no training images; unpack them beside the others", set.Root)
	}
	err = view.ofSet(set)
	return set, err
}
