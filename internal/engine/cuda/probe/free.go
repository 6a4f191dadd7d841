package probe

import "github.com/metrixml/metrix/internal/engine/gpudriver"

// freeShare is how much of its memory a card must have left to count as free.
const freeShare = 0.8

// FreeCard returns the number of the first card that is free, as this process counts them: one with at least 80 %
// of its memory. If there is none, it is the one with the most; without a driver it is 0.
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

// Busy reports whether a card is not free in the sense of FreeCard, or does not answer. Asking takes some of the card's memory
// for a moment. Without a driver, no card is busy.
func Busy(card int) bool {
	if card >= gpudriver.Count() {
		return false
	}
	_, free := gauge(card)
	return !free
}

// gauge returns the bytes that a card has left, and whether that makes it free. A card that does not answer has none.
func gauge(card int) (left int64, free bool) {
	m := gpudriver.Memory(card)
	return m.Free, m.Total > 0 && float64(m.Free) >= freeShare*float64(m.Total)
}
