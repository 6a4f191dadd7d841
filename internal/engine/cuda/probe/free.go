package probe

import "github.com/metrixml/metrix/internal/engine/gpudriver"

// freeShare is the fraction of its memory that a GPU must have left to count as free.
const freeShare = 0.8

// FreeCard returns the number of the first free GPU, as this process numbers them. A GPU is free if at least 80 % of its memory
// is left. If none is free, FreeCard returns the GPU with the most memory left. Without a driver, it returns 0.
func FreeCard() int {
	cards := gpudriver.Count()
	if cards < 2 {
		return 0
	}
	best, most := 0, int64(0)
	for i := range cards {
		left, free := gauge(i)
		if free {
			return i
		}
		if left > most {
			best, most = i, left
		}
	}
	return best
}

// Busy reports whether a GPU is not free in the sense of FreeCard, or does not answer. The query takes some of the GPU's memory
// for a moment. Without a driver, no GPU is busy.
func Busy(card int) bool {
	if card >= gpudriver.Count() {
		return false
	}
	_, free := gauge(card)
	return !free
}

// gauge returns the bytes that a GPU has left, and whether the GPU counts as free. A GPU that does not answer has 0 bytes left.
func gauge(card int) (left int64, free bool) {
	m := gpudriver.Memory(card)
	return m.Free, m.Total > 0 && float64(m.Free) >= freeShare*float64(m.Total)
}
