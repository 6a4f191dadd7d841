package dataset

import (
	"cmp"
	"image"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The JPEG decoders that a Delivery can name. They give different pixels, so a recipe must say which one its run uses. Every
// machine of the run uses that decoder, and a machine that lacks it refuses the run.
const (
	DecoderGo    = "go"    // Go's image/jpeg: on every machine
	DecoderTurbo = "turbo" // libjpeg-turbo: several times faster, the pixels of Pillow and torchvision
)

// The values of Delivery.ExifRotation, which say whether images are rotated by their EXIF orientation.
const (
	RotationOn  = "on"
	RotationOff = "off"
	// RotationAuto means RotationOn for LayoutFolder, LayoutNested, LayoutNames and LayoutTable. It means RotationOff for the
	// benchmarks, whose published results use the images as they are stored.
	RotationAuto = "auto"
)

// Delivery says how image files are decoded into the pixels that a Transform gets. These pixels affect the result of a run, and
// are the same whether the images come from files or from a pack. An encoded pack has the original files, and takes any Delivery.
// A raw pack has pixels that were decoded with one Delivery, and takes no other.
type Delivery struct {
	// Store, if not 0, is the length to which the shorter side of each image is first resized, with 8 bits for each channel.
	// Smaller images are not enlarged.
	Store int
	// Decoder decodes JPEG files: DecoderGo (also "") or DecoderTurbo.
	Decoder string
	// ExifRotation is RotationOn, RotationOff (also "") or RotationAuto.
	ExifRotation string
	// ReplaceBroken replaces a broken training image (FileError.Broken) with another image of its class, drawn from Seed.
	// It also leaves broken test images out, see Split.Lost. A pack holds no broken images.
	ReplaceBroken bool
	Seed          uint64 // Seed matters only with ReplaceBroken.
}

// maxStore is the largest side of stored images.
const maxStore = 4096

// Validate returns an error if a field of d has an invalid value.
func (d Delivery) Validate() error {
	switch {
	case d.Store < 0 || d.Store > maxStore:
		return errprefix.Dataset.Errorf("store is %d; it must be a side of 1 to %d pixels, or 0 to leave images as "+
			"large as they are", d.Store, maxStore)
	case !slices.Contains([]string{"", DecoderGo, DecoderTurbo}, d.Decoder):
		return errprefix.Dataset.Errorf("unknown decoder %q; use %s or %s", d.Decoder, DecoderGo, DecoderTurbo)
	case !slices.Contains([]string{"", RotationOn, RotationOff, RotationAuto}, d.ExifRotation):
		return errprefix.Dataset.Errorf("EXIF rotation is %q; use %s, %s or %s", d.ExifRotation, RotationOn, RotationOff, RotationAuto)
	}
	return nil
}

// withDefaults returns d for files of a layout, with its defaults filled in. ExifRotation is then RotationOn or RotationOff.
func (d Delivery) withDefaults(layout string) Delivery {
	if d.Decoder == "" {
		d.Decoder = DecoderGo
	}
	if d.ExifRotation == RotationAuto && slices.Contains([]string{LayoutFolder, LayoutNested, LayoutNames, LayoutTable}, layout) {
		d.ExifRotation = RotationOn
	}
	if d.ExifRotation != RotationOn {
		d.ExifRotation = RotationOff
	}
	return d
}

// decoder returns a decoder that delivers the files of a layout as d says. It fails if d is invalid, or needs libjpeg-turbo
// and this machine lacks it.
func (d Delivery) decoder(layout string) (out decoder, err error) {
	if err := d.Validate(); err != nil {
		return out, err
	}
	out.delivery = d.withDefaults(layout)
	if out.delivery.Decoder == DecoderTurbo {
		out.turbo, err = codec.OpenTurbo()
	}
	return out, err
}

// With returns the set with its images delivered as d says. A set of files or an encoded pack can be delivered
// in any way that this machine has the decoder for; a raw pack only in the way it was packed, and
// any other is an error that says how to get it. The zero Delivery is that of a set just opened
// from files. The returned set shares the memory of s, which does not change. For a raw pack, it is s itself.
func (s *Set) With(d Delivery) (*Set, error) {
	if packedWith, isRawPack := s.Packed(); isRawPack {
		// packedLayout is the layout of the files that a pack was made from, which decides what RotationAuto means.
		requested := d.withDefaults(s.packedLayout)
		// The decoders differ only for JPEG files, so a pack without any can stand for both.
		if requested.Decoder != packedWith.Decoder && !s.mayHaveJPEG() {
			requested.Decoder = packedWith.Decoder
		}
		return s, cmp.Or(d.Validate(), packedWith.checkEquals(s.Root, requested))
	}
	fileDecoder, err := d.decoder(cmp.Or(s.packedLayout, s.Layout))
	if err != nil {
		return nil, err
	}
	// The set and its splits are copied, so that only the copies get the decoder. Rest has the images that belong to neither split.
	delivered, train, test := *s, *s.Train, *s.Test
	delivered.Train, delivered.Test = &train, &test
	if s.Rest != nil {
		rest := *s.Rest
		rest.decoder = fileDecoder
		delivered.Rest = &rest
	}
	train.decoder, test.decoder = fileDecoder, fileDecoder
	if d.ReplaceBroken {
		// A broken training image is replaced by another of its class. A broken test image is delivered blank, since none may count twice.
		train.standIn = &standIns{seed: d.Seed}
		test.standIn = &standIns{blank: true}
	}
	return &delivered, nil
}

// DecodeFunc returns a function that decodes single image files, which belong to no set, as d says. They are delivered like the
// images of LayoutFolder. The function is safe for concurrent use.
func (d Delivery) DecodeFunc() (func(data []byte) (*image.RGBA, error), error) {
	decoder, err := d.decoder(LayoutFolder)
	return decoder.decode, err
}

// DecodeBox decodes a single image file as DecodeFunc does, but crops the upright image to box unless the box is empty.
func (d Delivery) DecodeBox(data []byte, box image.Rectangle) (*image.RGBA, error) {
	decoder, err := d.decoder(LayoutFolder)
	if err != nil {
		return nil, err
	}
	return decoder.decodeBox(data, box)
}

// Convert brings an image that the caller has decoded into the form in which d delivers files: opaque, and resized as d.Store
// says. Such an image has no EXIF data, so it is not rotated.
func (d Delivery) Convert(img image.Image) *image.RGBA { return fit(codec.ToRGBA(img), d.Store) }

// mayHaveJPEG reports whether any image may be a JPEG file, judging by the file names.
func (s *Set) mayHaveJPEG() bool {
	// A name whose extension is unknown may belong to a JPEG file too.
	return slices.ContainsFunc(s.Pool().Images, func(img Image) bool { // Pool has the images of both splits.
		format := codec.Named(img.Path)
		return format == nil || format.Name == "JPEG"
	})
}

// checkEquals returns an error if the raw pack at root, which was made with d, cannot deliver its images as requested.
func (d Delivery) checkEquals(root string, requested Delivery) error {
	for _, setting := range []struct {
		key, flag     string // the setting's key in a recipe, and its flag of `metrix data pack`
		packed, asked any    // its value in d and in requested
	}{
		{"data.store", "side", d.Store, requested.Store},
		{"data.decoder", "decoder", d.Decoder, requested.Decoder},
		{"data.exif_rotation", "exif-rotation", d.ExifRotation, requested.ExifRotation},
	} {
		if setting.packed != setting.asked {
			return errprefix.Dataset.Errorf("%s is packed with %s %v, but the recipe says %s: %v; set %s: %v, or pack the files again "+
				"with `metrix data pack --%s %v`",
				root, setting.flag, setting.packed, setting.key, setting.asked, setting.key, setting.packed, setting.flag, setting.asked)
		}
	}
	return nil
}

// Packed returns the Delivery with which a raw pack was made, and reports whether the set is a raw pack. The layout does not
// show this, because encoded packs have LayoutPack too.
func (s *Set) Packed() (Delivery, bool) {
	if s.Train != nil {
		// origin is where a split reads its images. Only that of a raw pack is a pixelSource, and the split's decoder then has the
		// pack's Delivery.
		if _, isRaw := s.Train.origin.(pixelSource); isRaw {
			return s.Train.decoder.delivery, true
		}
	}
	return Delivery{}, false
}

// Close releases the files of a pack or the archives of a set, whose images must not be in use any more. For plain
// files it does nothing.
func (s *Set) Close() error {
	if s.Train == nil {
		return nil
	}
	return s.Train.source().Close() // All splits of a set share one source.
}

// HasTurbo reports whether this machine has libjpeg-turbo, which DecoderTurbo needs.
func HasTurbo() bool { return codec.LoadTurbo() != nil }
