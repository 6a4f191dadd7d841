package dataset

import (
	"image"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// trainingView draws the part of a w x h image that training sees: as torchvision's RandomResizedCrop does, or with FixedCrop as
// its RandomCrop does.
func (t *Transform) trainingView(w, h int, r *random.Rand) view {
	size := t.Bounds()
	if !t.FixedCrop {
		return view{area: t.randomCrop(w, h, r), full: size, window: image.Rectangle{Max: size}}
	}
	v := t.centreView(w, h)
	// The window is drawn within the padded image. It is then clipped to the real pixels, and place says where these lie in the result.
	room := v.full.Sub(size).Add(image.Pt(2*t.Padding, 2*t.Padding))
	y := r.IntN(max(0, room.Y)+1) - t.Padding
	x := r.IntN(max(0, room.X)+1) - t.Padding
	v.window = image.Rect(x, y, x+size.X, y+size.Y).Intersect(image.Rectangle{Max: v.full})
	if !v.window.Empty() {
		v.place = v.window.Min.Sub(image.Pt(x, y))
	}
	return v
}

// isPadded reports whether the window of a view leaves a part of the result black.
func (t *Transform) isPadded(v view) bool { return v.window.Size() != t.Bounds() }

// blacken fills the three planes of dst, of plane values each, with the level of black.
func (l *levels) blacken(dst []float32, plane int) {
	for c := range l {
		for i := range plane {
			dst[c*plane+i] = l[c][0]
		}
	}
}
