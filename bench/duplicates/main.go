//go:build unix

// Command duplicates measures the search for near-duplicates on datasets that have few of them:
//
//	go run ./bench/duplicates DATASET...
//
// For each dataset, it prints a row: the number of images, the share of them that is joined with another file of its class as a
// near-duplicate, the CPU time per image, and the share of artificial copies that are found. It makes each kind of copy of 100 images.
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

const copied = 100

// kind is a way to copy an image.
type kind struct {
	name    string
	quality int
	// percent is the size of the copy, and crop is what is cut off at each edge. Both are in percent.
	percent, crop int
}

func main() {
	kinds := []kind{{"JPEG quality 40", 40, 100, 0}, {"half the size", 80, 50, 0}, {"enlarged by half", 85, 150, 0}, {"cropped by 2 %", 85, 100, 1}, {"cropped by 10 %", 85, 100, 5}}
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

func measure(ctx context.Context, path string, kinds []kind) error {
	set, err := dataset.Reading{}.Open(path)
	if err != nil {
		return err
	}
	defer set.Close()
	sums, err := split.Hash(ctx, set)
	if err != nil {
		return err
	}
	pool, joined := set.Pool(), map[int]bool{}
	began := cpuTime()
	for _, class := range pool.ByClass() {
		thumbnails, err := pool.Thumbnails(ctx, class, func() {})
		if err != nil {
			return err
		}
		pairs, err := thumbnail.Join(ctx, thumbnails)
		if err != nil {
			return err
		}
		for _, pair := range pairs {
			if a, b := class[pair[0]], class[pair[1]]; sums[a] != sums[b] {
				joined[a], joined[b] = true, true
			}
		}
	}
	n := float64(len(pool.Images))
	fmt.Printf("| %s | %.0f | %.2f | %.2f |", filepath.Base(path), n, 100*float64(len(joined))/n, 1000*(cpuTime()-began).Seconds()/n)
	for _, k := range kinds {
		found, err := countFound(ctx, pool, k)
		if err != nil {
			return err
		}
		fmt.Printf(" %d |", 100*found/copied)
	}
	fmt.Println()
	return nil
}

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
	own := &dataset.Split{Root: folder, Images: []dataset.Image{{Path: "copy.jpg"}}}
	for n := range copied {
		i := n * len(pool.Images) / copied
		img, err := pool.Decode(i)
		if err != nil {
			return 0, err
		}
		if err := k.write(own.File(0), img); err != nil {
			return 0, err
		}
		original, err := pool.Thumbnails(ctx, []int{i}, func() {})
		if err != nil {
			return 0, err
		}
		duplicate, err := own.Thumbnails(ctx, []int{0}, func() {})
		if err != nil {
			return 0, err
		}
		pairs, err := thumbnail.Join(ctx, slices.Concat(original, duplicate))
		if err != nil {
			return 0, err
		}
		found += len(pairs)
	}
	return found, nil
}

func (k kind) write(file string, img *image.RGBA) error {
	margin := img.Rect.Max.Mul(k.crop).Add(image.Pt(50, 50)).Div(100)
	part := image.Rectangle{Min: margin, Max: img.Rect.Max.Sub(margin)}
	out := image.NewRGBA(image.Rectangle{Max: part.Size().Mul(k.percent).Div(100)})
	draw.ApproxBiLinear.Scale(out, out.Rect, img, part, draw.Src, nil)
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return jpeg.Encode(f, out, &jpeg.Options{Quality: k.quality})
}
