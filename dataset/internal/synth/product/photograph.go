package product

import (
	"image"
	"math"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Photograph draws the product once, side x side pixels. Everything that differs between images of
// one product is drawn from r. The order of the random draws decides the image.
func (p *Product) Photograph(side int, r *random.Rand) *image.RGBA {
	s := &scene{canvas: newCanvas(side), r: r, unit: float64(side * oversample)}
	s.light()
	s.backdrop()
	cam := s.frame(p)
	s.shadow(p, cam)
	// The inks are the product's colours, whose hue and saturation vary from image to image.
	turn, saturation := r.Range(-hueTurn, hueTurn), r.Range(0.75, 1.15)
	inks := make([]rgb, len(p.inks))
	for i, k := range p.inks {
		inks[i] = k.rgb(turn, saturation)
	}
	for i := range p.parts {
		s.part(&p.parts[i], cam, inks)
	}
	s.occlude()
	pix := s.canvas.shrink()
	s.expose(pix, side)
	return toImage(pix, side)
}

// How far images of one product may differ.
const (
	maxYaw   = 0.75 // radians
	maxPitch = 0.4
	maxRoll  = 0.3
	hueTurn  = 0.2 // turns of the circle of hues, either way
)

// scene is one photograph in the making. Lengths are in pixels of the canvas; unit is its side.
type scene struct {
	canvas       *canvas
	r            *random.Rand
	unit         float64
	tint         rgb     // the colour of the light, as a factor for each channel
	lightX       float64 // direction in the image from which the light comes
	lightY       float64
	lightFalloff float64 // how much the brightness changes from the centre to the edge, along that direction
}

func (s *scene) chance(p float64) bool { return s.r.Float64() < p }

// light chooses the brightness, the colour and the direction of the light.
func (s *scene) light() {
	warm := s.r.Range(-0.16, 0.16)
	s.tint = rgb{1, 1, 1}.times(float32(s.r.Range(0.85, 1.15)))
	s.tint[0] *= float32(1 + warm)
	s.tint[1] *= float32(1 + s.r.Range(-0.06, 0.06))
	s.tint[2] *= float32(1 - warm)
	s.lightX, s.lightY = math.Cos(s.r.Range(0, 2*math.Pi)), s.r.Range(-1, 0.2)
	s.lightFalloff = s.r.Range(0, 0.3)
}

// frame chooses a random viewpoint and fits the rotated product into the image.
func (s *scene) frame(p *Product) camera {
	// The camera begins with the scale 1 and the centre (0, 0), to measure the product's projection.
	cam := newCamera(s.r.Range(-maxYaw, maxYaw), s.r.Range(-maxPitch, maxPitch), s.r.Range(-maxRoll, maxRoll), 1, 0, 0)
	var all []path
	for _, part := range p.parts {
		all = append(all, s.project(part.shape, cam.plane(part.z))...)
	}
	lo, hi := extent(all)
	fill := s.r.Range(0.6, 0.92) // the share of the image's side that the product takes
	cam.scale = fill * s.unit / max(hi.x-lo.x, hi.y-lo.y)
	free := (1 - fill) / 2 * s.unit // the margin on each side, within which the product is shifted
	cam.centreX = s.unit/2 - cam.scale*(lo.x+hi.x)/2 + s.r.Range(-free, free)
	cam.centreY = s.unit/2 - cam.scale*(lo.y+hi.y)/2 + s.r.Range(-free, free)
	return cam
}

// project returns an outline that lies in a plane, in pixels of the canvas.
func (s *scene) project(shape outline, pl plane) []path {
	out := make([]path, len(shape))
	for i, p := range shape {
		out[i] = make(path, len(p))
		for k, q := range p {
			out[i][k] = pl.project(q)
		}
	}
	return out
}

// part draws the extruded sides from the back, then the face.
func (s *scene) part(p *part, cam camera, inks []rgb) {
	const layers = 5 // copies of the outline, from the back to the face, that make the sides
	sideColour := inks[p.skin.base].times(0.62)
	if p.thick > 0 {
		for k := range layers {
			z := p.z - p.thick*(1-float64(k)/layers)
			s.canvas.fill(s.project(p.shape, cam.plane(z)), 1, func(x, y float64) rgb { return sideColour })
		}
	}
	pl := cam.plane(p.z)
	lo, hi := extent(p.shape)
	// half is the largest distance from the y axis. A round surface is shaded like a cylinder of that radius.
	half := max(-lo.x, hi.x, 1e-6)
	base, second := inks[p.skin.base], inks[p.skin.second]
	s.canvas.fill(s.project(p.shape, pl), 1, func(x, y float64) rgb {
		q := pl.unproject(x, y)             // the pixel's point on the part
		c := base.mix(second, p.skin.at(q)) // the skin's pattern mixes two inks
		lit := 1 + 0.12*(s.lightX*q.x+s.lightY*q.y)
		if p.skin.round > 0 {
			e := min(max(q.x/half, -1), 1) // from -1 at the left edge to 1 at the right one; the edges are darker
			lit *= 1 - p.skin.round*(0.45*e*e-0.2*s.lightX*e)
		}
		return c.times(float32(lit))
	})
}

// shadow usually draws a shadow under the product, or behind it on a wall.
func (s *scene) shadow(p *Product, cam camera) {
	if s.chance(0.3) {
		return
	}
	foot := cam.plane(-0.1).project(point{(p.lo.x + p.hi.x) / 2, p.hi.y})
	rx := cam.scale * (p.hi.x - p.lo.x) / 2 * s.r.Range(0.8, 1.2)
	ry := rx * s.r.Range(0.12, 0.3)
	strength := float32(s.r.Range(0.05, 0.14))
	// Five faint, nested ellipses give the shadow a soft edge.
	for k := range 5 {
		f := 1 - 0.15*float64(k)
		s.canvas.fill([]path{ellipse(foot.x-s.lightX*rx*0.2, foot.y, rx*f, ry*f)}, strength, func(x, y float64) rgb { return rgb{} })
	}
}

// expose applies contrast, light and noise to the n x n pixels.
func (s *scene) expose(pix []rgb, n int) {
	noise, contrast := s.r.Range(0, 0.03), float32(s.r.Range(0.8, 1.15))
	for i := range pix {
		// u and v are the pixel's position, from -1 to 1.
		u, v := 2*(float64(i%n)+0.5)/float64(n)-1, 2*(float64(i/n)+0.5)/float64(n)-1
		lit := float32(1 + s.lightFalloff*(s.lightX*u+s.lightY*v))
		grain := float32(noise * (s.r.Float64() + s.r.Float64() - 1))
		for k, c := range pix[i] {
			pix[i][k] = ((c-0.5)*contrast+0.5)*s.tint[k]*lit + grain
		}
	}
}
