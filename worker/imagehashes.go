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

// A checkpoint stores a hash of every image file, so that a run cannot continue on other images unnoticed. This file writes those hashes,
// reads them, and compares them with the worker's own, which its imageFiles computes in the background (images.go). The identity of
// the files is a hash of their metadata, such as inodes. Two workers have the same one only if they read the very same files.

// imageHashes holds the 48-bit hash of each image, first those for training. A hash is split into two floats of 24 bits, so that
// checkpoints and collectives can carry it like weights.
type imageHashes []float32

// noHash is the hash of an image whose file could not be read.
const noHash = 0

// packHashes is the inverse of imageHashes.unpack.
func packHashes(hashes []uint64) imageHashes {
	packed := make(imageHashes, 0, 2*len(hashes))
	for _, hash := range hashes {
		packed = append(packed, float32(hash>>24), float32(hash&(1<<24-1)))
	}
	return packed
}

// count is the number of images.
func (h imageHashes) count() int { return len(h) / 2 }

// at returns the hash of an image.
func (h imageHashes) at(image int) uint64 { return uint64(h[2*image])<<24 | uint64(h[2*image+1]) }

// unpack returns one number for each image.
func (h imageHashes) unpack() []uint64 {
	var hashes []uint64
	for image := range h.count() {
		hashes = append(hashes, h.at(image))
	}
	return hashes
}

// identityKey is the key of dataset.Files.Identity in a checkpoint's manifest.
const identityKey = "files"

// checkpointImages is what a checkpoint says about the images of its run.
type checkpointImages struct {
	// hashes is nil if no checkpoint with hashes has been loaded, or if checkImages has accepted them.
	hashes imageHashes
	// identity is dataset.Files.Identity on the worker that wrote the checkpoint. It is 0 if that is unknown.
	identity uint64
	// step is the step of the checkpoint.
	step run.Step
}

// saveHashes adds the hashes of the images to a checkpoint. It waits until all images are hashed, and adds nothing if the worker is
// stopped first.
func (im *imageFiles) saveHashes(m *checkpoint.Manifest, files map[string][]checkpoint.Tensor) {
	hashes, err := im.awaitHashes(im.ctx)
	if err != nil {
		return
	}
	m.Extra[identityKey] = strconv.FormatUint(im.Identity(), 16)
	files[rundir.ImagesFile] = []checkpoint.Tensor{{Name: "sha256", Shape: []int{hashes.count(), 2}, Data: hashes}}
}

// loadHashes reads what saveHashes has added to a checkpoint, and keeps it for checkImages. A checkpoint may have no hashes.
func (im *imageFiles) loadHashes(m checkpoint.Manifest, files map[string][]checkpoint.Tensor) {
	tensors := files[rundir.ImagesFile]
	if len(tensors) != 1 {
		return
	}
	identity, _ := strconv.ParseUint(m.Extra[identityKey], 16, 64) // A missing identity counts as unknown.
	im.stored = checkpointImages{hashes: tensors[0].Data, identity: identity, step: run.Step(m.Step)}
}

// unpackedHashes waits until all images are hashed, and returns their hashes. It returns nil if the worker is stopped first.
func (im *imageFiles) unpackedHashes() []uint64 {
	hashes, _ := im.awaitHashes(im.ctx) // The hashes are empty after an error.
	return hashes.unpack()
}

// checkImages returns an error unless this worker has the same images as the run had at the checkpoint that was loaded. An image that the
// run has not used yet may differ, so that a user can repair a broken file and resume.
func (s *state) checkImages(ctx context.Context) error {
	im := s.cfg.images
	stored := im.stored
	if stored.hashes == nil {
		return nil
	}
	// If hashing has not begun and the files are the very same, the stored hashes save reading every file again.
	hashingHasBegun := im.hashPass != nil
	if !hashingHasBegun && stored.identity != 0 && stored.identity == im.Identity() {
		im.Adopt(stored.hashes.unpack())
	}
	own, err := im.awaitHashes(ctx)
	if err != nil {
		return err
	}
	if len(own) != len(stored.hashes) {
		return s.unfit(fmt.Sprintf("it has %d images, and the run had %d at step %d", own.count(), stored.hashes.count(), stored.step))
	}
	// An image that could not be read at the checkpoint has no hash there, and does not count as changed.
	wasUnreadable := func(image int) bool { return stored.hashes.at(image) == noHash }
	changed := slices.DeleteFunc(differences(own, stored.hashes), wasUnreadable)
	changedAndUsed := s.usedBefore(changed, stored.step)
	for _, image := range changedAndUsed {
		if own.at(image) != noHash {
			continue
		}
		// The file is missing or broken here, and its own error says more than that it has changed.
		if err := im.Usable(image); err != nil {
			return err
		}
	}
	if len(changedAndUsed) > 0 {
		return s.otherImages(changedAndUsed)
	}
	im.stored = checkpointImages{}
	return nil
}

// usedBefore filters a list of images, and keeps those that the run has used before a step. After step 0, that includes all test images.
func (s *state) usedBefore(images []int, step run.Step) []int {
	if len(images) == 0 || step == 0 {
		return nil
	}
	return s.method.Used(images, step)
}
