package command

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/recipe"
)

// plane is an image as another program would hold it: rows of pixels, each with three values from 0 to 255.
type plane [][][3]float64

// follow preprocesses an image by following the description that comes with an exported model, step by step.
func follow(t *testing.T, text string, file []byte) plane {
	var p plane
	for step := range strings.SplitSeq(text, "; ") {
		var a, b int
		scan := func(format string) bool {
			n, _ := fmt.Sscanf(step, format, &a, &b)
			return n == strings.Count(format, "%d")
		}
		switch {
		case strings.HasPrefix(step, "decode the picture to RGB"):
			img, err := jpeg.Decode(bytes.NewReader(file))
			require.NoError(t, err)
			for y := range img.Bounds().Dy() {
				p = append(p, make([][3]float64, img.Bounds().Dx()))
				for x := range p[y] {
					c := color.RGBAModel.Convert(img.At(x, y)).(color.RGBA)
					p[y][x] = [3]float64{float64(c.R), float64(c.G), float64(c.B)}
				}
			}
		case scan("if its shorter side has more than %d pixels"):
			if w, h := len(p[0]), len(p); min(w, h) > a {
				p = shorter(p, a, "bilinear")
			}
		case strings.HasPrefix(step, "rotate and mirror it as the orientation in its EXIF data says"):
			turned := make(plane, len(p[0])) // orientation 6: a quarter to the right
			for y := range turned {
				for x := range p {
					turned[y] = append(turned[y], p[len(p)-1-x][y])
				}
			}
			p = turned
		case scan("resize its shorter side to %d pixels and its longer side in proportion, rounded down"):
			p = shorter(p, a, step)
		case scan("resize it to %d x %d pixels, whatever its proportions"):
			p = scaled(p, a, b, step)
		case scan("crop the middle %d x %d"):
			margin := func(n int) int {
				if strings.Contains(step, "half a pixel is rounded down") {
					return n / 2
				}
				return int(math.RoundToEven(float64(n) / 2))
			}
			x, y := margin(len(p[0])-a), margin(len(p)-b)
			p = p[y : y+b]
			for i := range p {
				p[i] = p[i][x : x+a]
			}
		case step == "divide by 255, subtract mean, divide by std":
			return p
		default:
			t.Fatalf("a step that cannot be followed: %s", step)
		}
	}
	t.Fatal("the text does not end with the normalisation")
	return nil
}

func shorter(p plane, side int, how string) plane {
	if w, h := len(p[0]), len(p); w < h {
		return scaled(p, side, side*h/w, how)
	} else {
		return scaled(p, side*w/h, side, how)
	}
}

// scaled resizes along x and then along y, with rounding in between.
func scaled(p plane, w, h int, how string) plane {
	return turn(stretch(turn(stretch(p, w, how)), h, how))
}

func turn(p plane) plane {
	out := make(plane, len(p[0]))
	for x := range out {
		for y := range p {
			out[x] = append(out[x], p[y][x])
		}
	}
	return out
}

func stretch(p plane, w int, how string) plane {
	kernel, reach := func(x float64) float64 { return max(0, 1-math.Abs(x)) }, 1.0
	if strings.Contains(how, "bicubic") {
		reach, kernel = 2, func(x float64) float64 {
			if x = math.Abs(x); x < 1 {
				return 1.5*x*x*x - 2.5*x*x + 1
			}
			return max(0, 2-x) * -0.5 * (x - 1) * max(0, 2-x)
		}
	}
	scale := float64(len(p[0])) / float64(w)
	wide := max(scale, 1)
	out := make(plane, len(p))
	for y, row := range p {
		for x := range w {
			var sum [3]float64
			total, centre := 0.0, (float64(x)+0.5)*scale
			for u, v := range row {
				d := (float64(u) + 0.5 - centre) / wide
				if math.Abs(d) >= reach {
					continue
				}
				total += kernel(d)
				for c := range sum {
					sum[c] += kernel(d) * v[c]
				}
			}
			for c := range sum {
				sum[c] = min(max(math.Floor(sum[c]/total+0.5), 0), 255)
			}
			out[y] = append(out[y], sum)
		}
	}
	return out
}

// photograph is a JPEG that a camera has taken on its side.
func photograph(t *testing.T, w, h int) []byte {
	img := image.NewRGBA(image.Rect(0, 0, w, h))
	for i := range w * h {
		x, y := float64(i%w), float64(i/w)
		img.Set(i%w, i/w, color.RGBA{uint8(128 + 100*math.Sin(x/7)), uint8(2 * y), uint8(128 + 100*math.Cos((x+y)/11)), 255})
	}
	var b bytes.Buffer
	require.NoError(t, jpeg.Encode(&b, img, &jpeg.Options{Quality: 95}))
	exif := "Exif\x00\x00II*\x00\x08\x00\x00\x00\x01\x00\x12\x01\x03\x00\x01\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00"
	return append([]byte("\xff\xd8\xff\xe1\x00"+string(rune(len(exif)+2))+exif), b.Bytes()[2:]...)
}

// Whoever follows the text beside an exported network gets its pixels, of a photograph on its side, too.
func TestPreprocessingInWordsIsWhatHappens(t *testing.T) {
	file := photograph(t, 121, 86)
	for _, set := range [][]string{
		nil, {"data.fit=crop_down"}, {"data.filter=bicubic"}, {"data.fit=squeeze", "data.filter=exact"}, {"data.store=60"}, {"data.exif_rotation=off", "data.resize=32"},
	} {
		r, err := recipe.Parse("test", []byte("{data: {size: 32, resize: 37, mean: [0, 0, 0], std: [1, 1, 1]}}"), set)
		require.NoError(t, err)
		decode, err := r.Data.Delivery(1).DecodeFunc()
		require.NoError(t, err)
		img, err := decode(file)
		require.NoError(t, err)
		got := make([]float32, 3*32*32)
		r.Data.Transform().Eval(got, img)
		text := trained.Preprocessing(&r.Data)
		want, worst := follow(t, text, file), 0.0
		for i, v := range got {
			worst = max(worst, math.Abs(255*float64(v)-want[i%(32*32)/32][i%32][i/(32*32)]))
		}
		t.Logf("%v: largest difference %.2f of 255", set, worst)
		require.Less(t, worst, 2.5, text) // a step of 8 bits for each rounding
	}
}
