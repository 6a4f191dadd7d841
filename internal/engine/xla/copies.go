package xla

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
)

// XLA records the kernels of a program in CUDA graphs, with the addresses of its buffers. If a launch has other addresses than the launch
// before, XLA updates the graphs, which takes longer than launching each kernel. The shards that a GPU holds at the same time have
// different addresses, so each shard runs its own copy of the compiled program.
//
// A shard gets the addresses that it had in the step before if both steps begin with the same buffers. Images are uploaded in the middle
// of a step, wherever there is room, so the next step first moves them to permanent buffers. Only the speed depends on any of this.

// mostCopies is how many shards may have their own copies, which take memory and time to load. Further shards share those of the last.
const mostCopies = 8

// mostUses is how many layers of a stage may each have their own copy of one program. A program with more uses is program.shared.
const mostUses = 2

// forShard returns the copy of a program for a device's shard i. Each shard has mostUses copies, one for each layer that uses the program.
// p.copy comes in as the number of that use, 0 or 1 (assignCopies). So shard 0 runs the copies 0 and 1, shard 1 runs 2 and 3, and so on.
func (p program) forShard(i int) program {
	if !p.shared {
		p.copy += mostUses * min(i, mostCopies-1)
	}
	return p
}

// copySlots says which shards' copies of a stage's programs are in use. A forward pass acquires an index, which its tape passes to
// forShard for the forward and the backward programs. These slots have nothing to do with an imageSlot.
type copySlots []bool

// acquire marks the first free slot as used, and returns its index.
func (s *copySlots) acquire() int {
	i := slices.Index(*s, false)
	if i < 0 {
		*s = append(*s, true)
		return len(*s) - 1
	}
	(*s)[i] = true
	return i
}

// duplicate loads a compiled program once more.
func (c *client) duplicate(original handle) (loaded handle, err error) {
	err = c.withCode(original, func(code []byte) error {
		loaded, err = c.loadCode(code)
		return err
	})
	return loaded, err
}

// The rest of this file moves images to their permanent buffers.

// imageSlot names the buffers that hold the images of a shard in every step. Images of floats have one buffer. Images of bytes have
// two: the pixels, and a flag for each image that says whether it is mirrored.
type imageSlot struct {
	number, rows int  // the index of the shard on the device, and its number of images
	floats       bool // the images are floats, and not bytes
}

// MoveToSlot moves uploaded images to the buffers of a slot. If the slot has no buffers yet, it adopts the buffers of the images.
// number is the index of the shard among those of the device. The slot's earlier images must have been released.
func (a accelerator) MoveToSlot(images engine.DeviceRows, number int) error {
	x := images.(*rows)
	// Only images that are given as bytes have mirror flags.
	slot := imageSlot{number: number, rows: x.n, floats: x.mirrored == nil}
	buffers := []handle{x.values}
	if !slot.floats {
		buffers = append(buffers, x.mirrored)
	}
	if earlier := a.imageSlots[slot]; earlier != nil {
		delete(a.imageSlots, slot)
		defer a.free(earlier...)
		// The program takes the slot's buffers as donated arguments, so its results have their addresses.
		key := programKey{name: "move", sizes: [4]int{x.n, x.shape.Size()}, more: slot.floats}
		p := a.programFor(key, func() program { return moveProgram(slot, x.shape.Size()) })
		moved, err := a.run(p, slices.Concat(earlier, buffers)...)
		if err != nil {
			return err
		}
		a.free(buffers...)
		buffers = moved
	}
	a.imageSlots[slot] = buffers
	x.values = buffers[0]
	if !slot.floats {
		x.mirrored = buffers[1]
	}
	x.inSlot = true
	return nil
}

// moveProgram returns the program that overwrites the buffers of a slot with images of size values each. Its arguments are the
// slot's buffers, and then those of the new images. It returns the latter unchanged, and XLA writes each result into a donated buffer.
func moveProgram(slot imageSlot, size int) program {
	b := &builder{function: &function{}}
	// Each call declares the arguments for one more set of images.
	addInputs := func() []tensor {
		if slot.floats {
			return []tensor{b.input("f32", slot.rows*size)}
		}
		return []tensor{b.input("ui8", slot.rows*size), b.input("ui8", slot.rows)}
	}
	for i, earlier := range addInputs() {
		b.donate(earlier, i)
	}
	newImages := addInputs()
	return b.program(newImages...)
}

// freeImageSlots frees the buffers of all slots of the device.
func (g *gradients) freeImageSlots() {
	for _, buffers := range g.imageSlots {
		g.free(buffers...)
	}
	clear(g.imageSlots)
}
