package loader

import (
	"cmp"
	"fmt"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// ExactPack describes a raw pack, whose images are stored decoded, that holds exactly the pixels which a run decodes from its files.
// So using it does not change the run's result.
type ExactPack struct {
	Reading  dataset.Reading
	Delivery dataset.Delivery
	Bytes    int64 // estimated size; 0 if unknown
}

// Command returns the command line that makes the pack.
func (p ExactPack) Command() string {
	d := p.Delivery
	command := fmt.Sprintf("metrix data pack DATA PACK --side %d --decoder %s", d.Store, cmp.Or(d.Decoder, dataset.DecoderGo))
	// A flag is left out if the run's setting is the command's default, usual.
	for _, flag := range []struct{ name, value, usual string }{
		{"exif-rotation", cmp.Or(d.ExifRotation, dataset.RotationOff), dataset.RotationAuto},
		{"layout", cmp.Or(p.Reading.Layout, dataset.LayoutAuto), dataset.LayoutAuto},
		{"pattern", p.Reading.Pattern, ""},
		{"label", p.Reading.Label, ""},
	} {
		if flag.value != flag.usual {
			command += fmt.Sprintf(" --%s %s", flag.name, usertext.Quote(flag.value))
		}
	}
	return command
}

// String recommends the pack, as a clause of a message.
func (p ExactPack) String() string {
	size := "3 bytes for each pixel"
	if p.Bytes > 0 {
		size = "about " + usertext.Bytes(p.Bytes)
	}
	return fmt.Sprintf("decode the images once into a raw pack, which keeps the result and takes %s: %s", size, p.Command())
}

// PackBytes estimates the size of a set's ExactPack from a few of its images.
func PackBytes(set *dataset.Set) (bytes int64) {
	const sample = 8
	for _, s := range []*dataset.Split{set.Train, set.Test, set.Rest} {
		if s == nil {
			continue
		}
		var pixels, decoded int64
		tried := min(sample, len(s.Images))
		for k := range tried {
			img, err := s.Decode(k * len(s.Images) / tried)
			if err == nil { // the run reports broken images itself
				pixels += int64(img.Rect.Dx() * img.Rect.Dy())
				decoded++
			}
		}
		bytes += 3 * pixels * int64(len(s.Images)) / max(1, decoded)
	}
	return bytes
}

// remedy returns the advice that is appended to the warning that GPUs wait for images. "Fewer" refers to the cores of
// which that warning speaks. s.Pack is nil if there is no pack to recommend.
func (s *Source) remedy() string {
	if s.Pack == nil {
		return ""
	}
	return "; to need fewer, " + s.Pack().String()
}
