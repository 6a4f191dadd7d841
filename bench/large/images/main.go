// Command images writes small generated images in the layout of Stanford Online Products (SOP). The numbers of images and classes
// are SOP's, times a factor.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"log"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
)

const (
	side         = 16 // pixels on each side of an image
	cells        = 4  // cells on each side of a class's grid of colours
	superClasses = 12
)

func main() {
	scale := flag.Float64("scale", 1, "of the numbers of images and classes")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: images [-scale FACTOR] FOLDER")
	}
	if err := write(flag.Arg(0), *scale); err != nil {
		log.Fatal(err)
	}
}

// write writes the images below root, in a folder for each super class, and an index for each of the two splits. A line of an index
// has the image's id, its class, its super class and its path, all counted from 1 but the folder: "7 2 1 kind0_final/2_7.JPG".
// After the first error, no further image is written.
func write(root string, scale float64) error {
	sop, err := dataset.PublishedCounts(dataset.LayoutSOP)
	for super := range superClasses {
		err = errors.Join(err, os.MkdirAll(filepath.Join(root, fmt.Sprintf("kind%d_final", super)), 0o755))
	}
	indexNames := []string{"Ebay_train.txt", "Ebay_test.txt"}
	id, firstClass := 0, 1
	for i, count := range []dataset.Count{sop.Train, sop.Test} {
		images, classes := int(scale*float64(count.Images)), int(scale*float64(count.Classes))
		index := []byte("image_id class_id super_class_id path\n")
		for k := 0; k < images && err == nil; k++ {
			id++
			// The images are divided evenly among the split's classes, and these among the super classes.
			classInSplit := k * classes / images
			class := firstClass + classInSplit
			super := classInSplit * superClasses / classes
			path := fmt.Sprintf("kind%d_final/%d_%d.JPG", super, class, id)
			index = fmt.Appendf(index, "%d %d %d %s\n", id, class, super+1, path)
			var file bytes.Buffer
			err = jpeg.Encode(&file, generateImage(class, id), nil)
			err = errors.Join(err, os.WriteFile(filepath.Join(root, path), file.Bytes(), 0o644))
		}
		firstClass += classes
		err = errors.Join(err, os.WriteFile(filepath.Join(root, indexNames[i]), index, 0o644))
	}
	return err
}

// generateImage draws the grid of colours of a class, with a tint and noise that depend on the image's id.
func generateImage(class, id int) image.Image {
	img := image.NewRGBA(image.Rect(0, 0, side, side))
	own := random.Of(1, random.Synth, uint64(class), uint64(id))
	tint := [3]int{own.IntN(96), own.IntN(96), own.IntN(96)}
	for y := range side {
		for x := range side {
			// The generator of a cell starts anew for each pixel, so all pixels of the cell get the same colour.
			cellRow, cellColumn := y*cells/side, x*cells/side
			cell := random.Of(2, random.Synth, uint64(class), uint64(cellRow*cells+cellColumn))
			sample := func(k int) uint8 { return uint8(cell.IntN(128) + tint[k] + own.IntN(32)) }
			img.SetRGBA(x, y, color.RGBA{sample(0), sample(1), sample(2), 255})
		}
	}
	return img
}
