//go:build unix

// Command duplicates measures the search for near-duplicates on datasets that have few of them:
//
//	go run ./bench/duplicates DATASET...
//
// For each dataset, it prints a row: the number of images, the share of them that is joined with another file of its class as a
// near-duplicate, the CPU time per image, and the share of artificial copies that are found. It makes each kind of copy of 100 images.
// The search compares thumbnails, and joins the images that look alike into a group (package thumbnail).
package main

import (
	"context"
	"fmt"
	"image"
	"image/jpeg"
	"log"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/image/draw"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// copiesPerKind is the number of images of which each kind of copy is made.
const copiesPerKind = 100

// kind is a way to copy an image.
type kind struct {
	name    string
	quality int // of the JPEG file
	scale   int // size of the copy, in per cent of the cropped image
	crop    int // what is cut off at each edge, in per cent of the width or the height
}

func main() {
	kinds := []kind{
		{name: "JPEG quality 40", quality: 40, scale: 100},
		{name: "half the size", quality: 80, scale: 50},
		{name: "enlarged by half", quality: 85, scale: 150},
		{name: "cropped by 2 %", quality: 85, scale: 100, crop: 1},
		{name: "cropped by 10 %", quality: 85, scale: 100, crop: 5},
	}
	fmt.Print("| dataset | images | joined, % | ms per image |")
	for _, k := range kinds {
		fmt.Printf(" %s, %% |", k.name)
	}
	fmt.Println()
	for _, path := range os.Args[1:] {
		if err := measure(context.Background(), path, kinds); err != nil {
			log.Fatal(err)
		}
	}
}

// measure prints the row of one dataset.
func measure(ctx context.Context, path string, kinds []kind) error {
	set, err := dataset.Reading{}.Open(path) // The zero Reading detects the layout.
	if err != nil {
		return err
	}
	defer set.Close()
	hashes, err := split.Hash(ctx, set)
	if err != nil {
		return err
	}
	pool := set.Pool()       // The pool has the labelled images of both splits. hashes has their content hashes, in the same order.
	joined := map[int]bool{} // indices of the images that have a near-duplicate
	began := cpuTime()
	for _, classImages := range pool.ByClass() {
		// The empty function takes the place of a progress callback.
		thumbnails, err := pool.Thumbnails(ctx, classImages, func() {})
		if err != nil {
			return err
		}
		// Each pair has two near-duplicates, as indices in thumbnails.
		pairs, err := thumbnail.Join(ctx, thumbnails)
		if err != nil {
			return err
		}
		for _, pair := range pairs {
			a, b := classImages[pair[0]], classImages[pair[1]]
			if hashes[a] != hashes[b] { // Identical files do not count.
				joined[a], joined[b] = true, true
			}
		}
	}
	total := float64(len(pool.Images))
	fmt.Printf("| %s | %.0f | %.2f | %.2f |", filepath.Base(path), total, 100*float64(len(joined))/total, 1000*(cpuTime()-began).Seconds()/total)
	for _, k := range kinds {
		found, err := countFound(ctx, pool, k)
		if err != nil {
			return err
		}
		fmt.Printf(" %d |", 100*found/copiesPerKind)
	}
	fmt.Println()
	return nil
}

// cpuTime returns the CPU time that all threads of this process have used so far.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // The arguments are valid, so the call cannot fail.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// countFound copies evenly spaced images, and counts the copies that are joined with their originals.
func countFound(ctx context.Context, pool *dataset.Split, k kind) (found int, err error) {
	folder, err := os.MkdirTemp("", "duplicates-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(folder)
	// A split with a single file, which each copy overwrites, gives the copies their thumbnails.
	scratch := &dataset.Split{Root: folder, Images: []dataset.Image{{Path: "copy.jpg"}}}
	for n := range copiesPerKind {
		i := n * len(pool.Images) / copiesPerKind
		img, err := pool.Decode(i)
		if err != nil {
			return 0, err
		}
		if err := k.write(scratch.File(0), img); err != nil {
			return 0, err
		}
		original, err := pool.Thumbnails(ctx, []int{i}, func() {})
		if err != nil {
			return 0, err
		}
		duplicate, err := scratch.Thumbnails(ctx, []int{0}, func() {})
		if err != nil {
			return 0, err
		}
		pairs, err := thumbnail.Join(ctx, slices.Concat(original, duplicate))
		if err != nil {
			return 0, err
		}
		found += len(pairs) // Two thumbnails give one pair or none.
	}
	return found, nil
}

// write stores this kind of copy of an image as a JPEG file.
func (k kind) write(file string, img *image.RGBA) error {
	margin := img.Rect.Max.Mul(k.crop).Add(image.Pt(50, 50)).Div(100) // rounded to the nearest pixel
	cropped := image.Rectangle{Min: margin, Max: img.Rect.Max.Sub(margin)}
	out := image.NewRGBA(image.Rectangle{Max: cropped.Size().Mul(k.scale).Div(100)})
	draw.ApproxBiLinear.Scale(out, out.Rect, img, cropped, draw.Src, nil)
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return jpeg.Encode(f, out, &jpeg.Options{Quality: k.quality})
}
