// Search finds the image of a gallery that is nearest to a query: search MODEL QUERY GALLERY...
package main

import (
	"context"
	"fmt"
	"image"
	"log"
	"os"
	"slices"

	"github.com/metrixml/metrix/embed"
	"github.com/metrixml/metrix/retrieval"
)

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: search MODEL QUERY GALLERY...")
	}
	if err := search(context.Background(), os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

// search prints the nearest image and its similarity, or "unknown". files[0] is the query, and the other files are the gallery.
func search(ctx context.Context, name string, files []string) error {
	model, err := embed.Open(ctx, name)
	if err != nil {
		return err
	}
	defer model.Close()
	images := make([]image.Image, len(files))
	for i, file := range files {
		data, err := os.ReadFile(file)
		if err == nil {
			images[i], err = model.Decode(data)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	vectors, err := model.EmbedContext(ctx, images)
	if err != nil {
		return err
	}
	query := retrieval.Rows{X: vectors[0], Dim: model.Dim()}
	gallery := retrieval.Rows{X: slices.Concat(vectors[1:]...), Dim: model.Dim()}
	// The arguments ask for the queries from 0 up to 1, and for 1 neighbour of each.
	found, err := retrieval.Search(ctx, query, gallery, 0, 1, 1, retrieval.Options{})
	if err != nil {
		return err
	}
	nearest := found[0][0]
	if threshold, ok := model.Threshold(); ok && float64(nearest.Score) < threshold {
		fmt.Println("unknown")
	} else {
		fmt.Printf("%s %.3f\n", files[1+nearest.Index], nearest.Score)
	}
	return nil
}
