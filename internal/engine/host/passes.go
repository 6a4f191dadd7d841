package host

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
)

// taskValues is the number of values in one task of an elementwise pass. It is a multiple of blockInts and of exact.Block, so
// results do not depend on it.
const taskValues = 1 << 17

// clearAll is the built-in clear on several threads.
func clearAll[T any](x []T, threads int) {
	_ = parallel.Ranges(threads, len(x), taskValues, func(lo, hi int) error { // No task fails.
		clear(x[lo:hi])
		return nil
	})
}

// convertImages is engine.Input.Write for images given as bytes, on several threads.
func convertImages(dst []float32, x engine.Input, image model.Shape, threads int) {
	size := image.Size()
	_ = parallel.Ranges(threads, len(x.Mirrored), max(taskValues/size, 1), func(lo, hi int) error { // No task fails.
		chunk := x
		chunk.Pixels = x.Pixels[lo*size : hi*size]
		chunk.Mirrored = x.Mirrored[lo:hi]
		chunk.Write(dst[lo*size:hi*size], image.W)
		return nil
	})
}
