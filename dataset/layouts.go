package dataset

import (
	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/registry"
)

// Layout is a way to lay out a set, which its files give away.
type Layout struct {
	// Name is what a recipe calls it.
	Name string
	// Usual is the name of the folder that the published archive unpacks to; it may be "".
	Usual string
	// Has tells whether dir is the root of such a set. Open reads its indexes, not the images, and sets Name,
	// Root, Layout and both splits, whose order follows from the files alone.
	Has  func(dir string) bool
	Open func(dir string) (*Set, error)
	// Marks names the files that Has looks for, Advice says which folder to give, for messages.
	Marks, Advice string
}

var added registry.List[Layout]

// Register adds a layout to those that recipes can name. A program does it before anything else; a name that
// is taken is a panic.
func Register(l Layout) { added.Add("layout", l.Name, Layouts(), l) }

// Layouts returns the names that Open takes.
func Layouts() []string {
	names := []string{LayoutAuto}
	for _, l := range (layouts.Reader{Registered: registered()}).Known() {
		names = append(names, l.Name)
	}
	return append(names, LayoutFolder, LayoutPack, LayoutNested, LayoutNames, LayoutTable)
}

func registered() (all []layouts.Indexed) {
	for _, l := range added.All() {
		all = append(all, layouts.Indexed{Name: l.Name, Usual: l.Usual, Has: l.Has, Marks: l.Marks, Advice: l.Advice})
	}
	return all
}

func openRegistered(l Layout, root string, o layouts.Reader, v viewer) (*Set, error) {
	set, err := l.Open(root)
	if err != nil {
		return nil, err
	}
	set.own(o.FS)
	if len(set.Train.Images) == 0 {
		set.refusal = errprefix.Dataset.Errorf("%s has no training images; unpack them beside the others", set.Root)
	}
	return set, v.ofSet(set)
}
