package worker

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// The file of a checkpoint that has the sums of the images, and the key of the identity of their files.
const (
	imagesFile = rundir.ImagesFile
	filesKey   = "files"
)

// describe adds to a checkpoint with which images the run came to it. It waits until they are known, unless this worker
// is to stop.
func (im *imageFiles) describe(m *checkpoint.Manifest, files map[string][]checkpoint.Tensor) {
	if sums, err := im.sums(im.ctx); err == nil {
		m.Extra[filesKey] = strconv.FormatUint(im.Identity(), 16)
		files[imagesFile] = []checkpoint.Tensor{{Name: "sha256", Shape: []int{len(sums) / 2, 2}, Data: sums}}
	}
}

// known returns the sums of all images. It waits for them, and is nil if this worker is to stop first.
func (im *imageFiles) known() (all []uint64) {
	sums, _ := im.sums(im.ctx)
	for sum := range slices.Chunk(sums, 2) {
		all = append(all, sumIn(sum))
	}
	return all
}

// remember takes from a checkpoint what describe has added. Those of earlier versions have nothing.
func (im *imageFiles) remember(m checkpoint.Manifest, files map[string][]checkpoint.Tensor) {
	if len(files[imagesFile]) != 1 {
		return
	}
	im.begun, im.begunFor = files[imagesFile][0].Data, run.Step(m.Step)
	im.begunOn, _ = strconv.ParseUint(m.Extra[filesKey], 16, 64)
}

// continueWith makes sure that this worker has the images with which the run came to the checkpoint that it loaded. Images
// that no step has used yet may be others: one that was broken has been mended, say.
func (s *state) continueWith(ctx context.Context) error {
	im := s.cfg.images
	if im.begun == nil {
		return nil
	}
	begun := im.begun
	if im.reading == nil && im.begunOn != 0 && im.begunOn == im.Identity() {
		all := make([]uint64, len(begun)/2)
		for i := range all {
			all[i] = sumIn(begun[2*i:])
		}
		im.Adopt(all)
	}
	sums, err := im.sums(ctx)
	if err != nil {
		return err
	}
	if len(sums) != len(begun) {
		return s.unfit(fmt.Sprintf("it has %d images, and the run had %d at step %d", len(sums)/2, len(begun)/2, im.begunFor))
	}
	at := slices.DeleteFunc(differences(sums, begun), func(i int) bool { return sumIn(begun[2*i:]) == 0 }) // nobody could read it then
	used := s.used(at, im.begunFor)
	for _, i := range used {
		if sumIn(sums[2*i:]) == 0 { // it is missing, and no other one
			if why := im.Usable(i); why != nil {
				return why
			}
		}
	}
	if len(used) > 0 {
		return s.otherImages(used)
	}
	im.begun = nil
	return nil
}

// used returns those of some images that took part in the run before a step. All test images did.
func (s *state) used(images []int, before run.Step) []int {
	if len(images) == 0 || before == 0 {
		return nil
	}
	return s.method.Used(images, before)
}
