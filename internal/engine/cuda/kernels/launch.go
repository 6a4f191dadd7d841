package kernels

// Geometry is the grid of a launch and the block of its threads.
type Geometry struct{ Grid, Block [3]int }

// Slices is how many slices Columns cuts the pixels of an image into.
func (g Geometry) Slices() int { return g.Grid[1] }

// A block has 256 threads, which are 8 warps of 32. mostBlocks bounds the grid of Each, and mostSlices the slices of Columns.
const (
	threads    = 256
	warp       = 32
	mostBlocks = 4096
	mostSlices = 1024
	// perThread is the least number of pixels that a thread of Columns handles, if the image has that many.
	perThread = 8
)

func ceil(n, by int) int { return (n + by - 1) / by }

// Each returns the geometry of a kernel over n elements. The blocks stride over them, with about eight elements a thread.
func Each(n int64) Geometry {
	const perBlock = 8 * threads
	blocks := min(max((n+perBlock-1)/perBlock, 1), mostBlocks)
	return Geometry{[3]int{int(blocks), 1, 1}, [3]int{threads, 1, 1}}
}

// Columns returns the geometry of a kernel over images, each of which is a matrix of area pixels x c channels. Neighbouring threads
// have neighbouring channels. If c is a multiple of width, the number of elements in 16 bytes, a thread has width channels.
// Every block has a slice of the pixels. The slices depend only on area, c and width.
func Columns(area, c, width, images int) Geometry {
	vector := 1
	if c%width == 0 {
		vector = width
	}
	// A block is x threads across the channels, a power of two up to a warp, by y threads across the pixels.
	columns, x := ceil(c, vector), 1
	for x < min(columns, warp) {
		x *= 2
	}
	y := threads / x
	slices := min(max(ceil(area, y*perThread), 1), mostSlices)
	return Geometry{[3]int{ceil(columns, x), slices, images}, [3]int{x, y, 1}}
}

// Warps returns the geometry of a kernel over n rows, with a warp for each.
func Warps(n int) Geometry {
	return Geometry{[3]int{ceil(n, threads/warp), 1, 1}, [3]int{warp, threads / warp, 1}}
}

// Blocks returns the geometry of a kernel over n items, with a block for each.
func Blocks(n int) Geometry { return Geometry{[3]int{n, 1, 1}, [3]int{threads, 1, 1}} }

// Tiles returns the geometry of a kernel that changes the layout of n images with area pixels and c channels.
func Tiles(area, c, n int) Geometry {
	return Geometry{[3]int{ceil(area, warp), ceil(c, warp), n}, [3]int{warp, threads / warp, 1}}
}

// Channels returns the geometry of the last step of a reduction to c channels.
func Channels(c int) Geometry {
	return Geometry{[3]int{ceil(c, warp), 1, 1}, [3]int{warp, threads / warp, 1}}
}
