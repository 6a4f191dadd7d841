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
	// Has reports whether dir is the root of a set in this layout. Open reads the set's indexes, not the images, and sets Name,
	// Root, Layout and both splits, whose order must follow from the files alone.
	Has  func(dir string) bool
	Open func(dir string) (*Set, error)
	// Marks and Advice are texts for messages. Marks names the files that Has looks for, and Advice says which folder to give.
	Marks, Advice string
}

// registeredLayouts has the layouts that Register has added.
var registeredLayouts registry.List[Layout]

// Register adds a layout that recipes can name. A program must call it before anything else. It panics if the name is taken.
func Register(l Layout) { registeredLayouts.Add("layout", l.Name, Layouts(), l) }

// Layouts returns the names of all layouts that Open accepts.
func Layouts() []string {
	names := []string{LayoutAuto}
	for _, l := range (layouts.Reader{Registered: registered()}).Known() {
		names = append(names, l.Name)
	}
	return append(names, LayoutFolder, LayoutPack, LayoutNested, LayoutNames, LayoutTable)
}

// registered returns the registered layouts in the form that package layouts takes.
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
		set.refusal = errprefix.Dataset.Errorf("%s has no training images; unpack them beside the others", set.Root)
	}
	return set, view.ofSet(set)
}
