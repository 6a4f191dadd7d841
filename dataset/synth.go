package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/synth"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// SynthConfig says what Synth makes. The same config gives the same set. writeSynth converts it to synth.Config,
// so both must have the same fields in the same order.
type SynthConfig struct {
	Classes     int    `json:"classes"`      // training classes, at least 2
	TestClasses int    `json:"test_classes"` // test classes; 0 means as many as Classes
	Images      int    `json:"images"`       // most images of a class; a class has Images-2 to Images, and at least 2
	Side        int    `json:"side"`         // width and height of an image, in pixels
	Seed        uint64 `json:"seed"`         // seed of all random choices
	// Layout is LayoutSOP (also ""), LayoutCUB, LayoutCars or LayoutInShop, which store the same images in different
	// published layouts. LayoutFolder puts them into class folders below train and test.
	Layout string `json:"layout,omitempty"`
	// Kind is what the images show: SynthProducts (also ""), or SynthCharacters, handwritten characters by many writers.
	Kind string `json:"kind,omitempty"`
}

// The values of SynthConfig.Kind.
const (
	SynthProducts   = "products"
	SynthCharacters = synth.Characters
)

// Validate returns an error if a field of c has an invalid value.
func (c SynthConfig) Validate() error {
	switch {
	case c.Classes < 2 || c.Classes > 1_000_000:
		return fmt.Errorf("synth: classes is %d; it must be 2 to 1000000", c.Classes)
	case c.TestClasses < 0 || c.TestClasses == 1 || c.TestClasses > 1_000_000:
		return fmt.Errorf("synth: test_classes is %d; it must be 2 to 1000000, or 0 for as many as "+
			"classes", c.TestClasses)
	case c.Images < 2 || c.Images > 1000:
		return fmt.Errorf("synth: images is %d; a class must have 2 to 1000", c.Images)
	case c.Side < 16 || c.Side > 1024:
		return fmt.Errorf("synth: side is %d; it must be 16 to 1024 pixels", c.Side)
	}
	if c.Kind != "" && c.Kind != SynthProducts && c.Kind != SynthCharacters {
		return fmt.Errorf("synth: kind is %s; it must be %s or %s", c.Kind, SynthProducts, SynthCharacters)
	}
	if c.Kind == SynthCharacters && c.Layout != "" && c.Layout != LayoutSOP && c.Layout != LayoutFolder {
		return fmt.Errorf("synth: kind is %s; it needs layout %s or %s, not %s", c.Kind, LayoutSOP, LayoutFolder, c.Layout)
	}
	// LayoutOf refuses a layout that Synth cannot write. A layout with Halves has no list of test classes, but splits them in the middle.
	layout, err := synth.LayoutOf(c.Layout)
	if err == nil && layout.Halves && c.TestClasses != 0 && c.TestClasses != c.Classes {
		err = fmt.Errorf("synth: test_classes is %d; it must be as many as classes, %d, in layout %s, whose first half "+
			"of the classes trains", c.TestClasses, c.Classes, c.Layout)
	}
	return err
}

// synthVersion must be raised whenever the same config would give other images. Synth then refuses a folder of an earlier version.
const synthVersion = 1

// synthGenerator names the generator in a manifest.
const synthGenerator = "metrix data synth"

// synthManifest is the name of the file with the manifest.
const synthManifest = "synth.json"

// hiddenSynthManifest replaces that name in LayoutFolder, where a visible JSON file could be taken for a file of labels.
const hiddenSynthManifest = "." + synthManifest

// manifest is the file in a finished synthetic set that records how the set was generated. Synth keeps a set whose
// manifest equals the one that it would write.
type manifest struct {
	Generator string      `json:"generator"`
	Version   int         `json:"version"`
	Config    SynthConfig `json:"config"`
}

// Synth generates a synthetic dataset in dir, in the layout of Stanford Online Products (SOP) or in another one. The class ids
// 1..Classes train, and the next TestClasses test. With the default Kind, the images are photographs of products that do not exist,
// spread evenly over twelve super classes (vases, chairs, shoes, ...).
// Products of a super class look alike; the images of one
// product differ in viewpoint, size, hue, light and background, so that neither raw pixels nor
// colours tell the class: with 100 test classes of 6 to 8 images, the nearest neighbour by 16x16
// pixels has Recall@1 0.05 and by colour histogram 0.04 (TestSynthIsHard measures both).
//
// The set is written whole or not at all: into a hidden folder beside dir, renamed at the end. If
// dir already holds the set of this config it is kept as it is; if it holds anything else, that is
// an error.
func Synth(ctx context.Context, dir string, cfg SynthConfig) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	if cfg.TestClasses == 0 {
		cfg.TestClasses = cfg.Classes
	}
	// Each default gets one spelling, so that equal sets have equal manifests.
	if cfg.Layout == LayoutSOP {
		cfg.Layout = ""
	}
	if cfg.Kind == SynthProducts {
		cfg.Kind = ""
	}
	wanted := manifest{Generator: synthGenerator, Version: synthVersion, Config: cfg}
	if exists, err := holdsSynth(dir, wanted); exists || err != nil {
		return err
	}
	err := listing.WriteFolder(dir, func(temp string) error { return writeSynth(ctx, temp, wanted) })
	if err == nil {
		return nil
	}
	// Writing also fails if another process has filled dir first. If that has made the same set, checkErr is nil and Synth succeeds.
	if exists, checkErr := holdsSynth(dir, wanted); exists || checkErr != nil {
		return checkErr
	}
	return errprefix.Dataset.Errorf("synth %s: %w", dir, err)
}

// holdsSynth reports whether dir holds the finished synthetic set that wanted describes. It returns false if dir is absent or empty,
// and an error if dir holds anything else.
func holdsSynth(dir string, wanted manifest) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return false, nil
	}
	if err != nil {
		return false, errprefix.Dataset.Errorf("synth: %s is not a folder that can be used: %w", dir, err)
	}
	var stored manifest
	text, err := os.ReadFile(filepath.Join(dir, synthManifest))
	if errors.Is(err, fs.ErrNotExist) {
		text, err = os.ReadFile(filepath.Join(dir, hiddenSynthManifest))
	}
	if err != nil || json.Unmarshal(text, &stored) != nil || stored.Generator != wanted.Generator {
		return false, errprefix.Dataset.Errorf("synth: %s holds files other than a synthetic dataset; give an "+
			"empty or new folder", dir)
	}
	if stored != wanted {
		return false, errprefix.Dataset.Errorf("synth: %s holds another synthetic dataset (%+v, version %d); "+
			"remove it or give another folder", dir, stored.Config, stored.Version)
	}
	return true, nil
}

// writeSynth writes the images and the index files that m.Config describes into root, and then the manifest.
func writeSynth(ctx context.Context, root string, m manifest) error {
	if err := synth.Write(ctx, root, synth.Config(m.Config)); err != nil {
		return err
	}
	text, _ := json.MarshalIndent(m, "", "  ") // Strings and numbers cannot fail to marshal.
	name := synthManifest
	if m.Config.Layout == LayoutFolder {
		name = hiddenSynthManifest
	}
	return os.WriteFile(filepath.Join(root, name), append(text, '\n'), 0o666)
}
