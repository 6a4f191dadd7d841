// Package synth generates a dataset in the layout of a published one.
package synth

import (
	"bytes"
	"context"
	"image"
	"image/jpeg"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/dataset/internal/synth/product"
	"github.com/metrixml/metrix/dataset/internal/synth/script"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// Characters is the kind of dataset that shows handwriting.
const Characters = "characters"

// Config has the fields of dataset.SynthConfig.
type Config struct {
	Classes, TestClasses, Images, Side int
	Seed                               uint64
	Layout, Kind                       string
}

// Image is one image to be drawn.
type Image struct {
	Class, View int    // class from 1, view of the class from 0
	super       int    // super class, from 1
	kind        string // name of the super class
	tested      bool   // whether the image is in the test split
	Path        string // relative to the root of the set
}

// Write writes the images and their index files below root.
func Write(ctx context.Context, root string, cfg Config) error {
	layout, err := LayoutOf(cfg.Layout)
	if err != nil {
		return err
	}
	subjects, images := plan(cfg, layout)
	write := func(name string, data []byte) error {
		file := filepath.Join(root, filepath.FromSlash(name))
		return scratch.WithRoom(root, func() error {
			if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
				return err
			}
			return os.WriteFile(file, data, 0o666)
		})
	}
	generated := progress.Begin(ctx, "images generated", len(images))
	err = parallel.Each(ctx, processors.Cores(), len(images), func(i int) error {
		defer generated(1)
		im := images[i]
		b, err := photograph(subjects[im.Class-1], im, cfg)
		if err != nil {
			return err
		}
		return write(im.Path, b)
	})
	if err != nil {
		return err
	}
	for name, data := range layout.Indexes(cfg, images) {
		if err := write(name, data); err != nil {
			return err
		}
	}
	return nil
}

// plan designs the subject of each class, class 1 first, and lists their images in the order of the index.
func plan(cfg Config, layout *Layout) ([]subject, []Image) {
	var (
		subjects []subject
		images   []Image
	)
	for class := 1; class <= cfg.Classes+cfg.TestClasses; class++ {
		r := random.Of(cfg.Seed, random.Synth, uint64(class))
		// A class has up to two images fewer than cfg.Images, but at least 2.
		n := cfg.Images - r.IntN(min(3, cfg.Images-1))
		if cfg.Kind == Characters {
			subjects = append(subjects, script.New(r))
		} else {
			subjects = append(subjects, product.New(kindOf(class), r))
		}
		for view := range n {
			im := Image{Class: class, View: view, super: 1, kind: "character", tested: class > cfg.Classes}
			if cfg.Kind != Characters {
				im.super, im.kind = 1+kindOf(class), product.Kinds()[kindOf(class)].Name
			}
			im.Path = layout.Place(im, len(images))
			images = append(images, im)
		}
	}
	return subjects, images
}

// kindOf returns the index in product.Kinds of a class's kind. The classes take the kinds in turn.
func kindOf(class int) int { return (class - 1) % len(product.Kinds()) }

// subject is what the images of a class show: a product or a handwritten character.
type subject interface {
	Photograph(side int, r *random.Rand) *image.RGBA
}

// photograph draws an image of a subject, and returns it as a JPEG file of a random quality.
func photograph(p subject, im Image, cfg Config) ([]byte, error) {
	r := random.Of(cfg.Seed, random.Synth, uint64(im.Class), uint64(im.View))
	img := p.Photograph(cfg.Side, r)
	var b bytes.Buffer
	err := jpeg.Encode(&b, img, &jpeg.Options{Quality: 80 + r.IntN(15)})
	return b.Bytes(), err
}
