package xla

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/message/event"
)

// On some machines, such as those with an IOMMU between their GPUs, a peer-to-peer copy reports success and delivers zeros or stale memory.
// So such copies are used only after checkPeers has tried them. A client stands for one device, and all clients have one sharedState.

// trialCopies returns the lengths, in floats, of the copies that are checked. Drivers take other paths for long copies than for short
// ones. A long copy has 4 MiB, unless a device would then receive more than 32 MiB from all others.
func trialCopies(devices int) []int {
	const (
		short        = 1 << 8
		long         = 1 << 20 // 4 MiB
		mostReceived = 8 << 20 // 32 MiB
	)
	return []int{short, min(long, mostReceived/(devices-1))}
}

// receive starts to copy a buffer of floats from another device to this one. The copy goes through the host, unless checkPeers has passed.
func (c *client) receive(from *client, buffer handle, floats int) (handle, error) {
	if c.peersIntact {
		return c.receiveFromPeer(buffer)
	}
	values := make([]float32, floats)
	if err := download(from, values, buffer); err != nil {
		return nil, err
	}
	return upload(c, values)
}

// receiveFromPeer starts a peer-to-peer copy of another device's buffer, and returns the new buffer on this device.
func (c *client) receiveFromPeer(buffer handle) (handle, error) {
	// A failure of the other GPU may appear in its buffer, which is therefore watched (failure.go).
	if err := c.watchBuffers([]handle{buffer}); err != nil {
		return nil, err
	}
	// These are the arguments of the plugin's function, as it lays them out in C. The plugin sets copied.
	args := struct {
		header
		buffer, device, copied handle
		_                      room
	}{buffer: buffer, device: c.device}
	err := call(c.plugin, bufferToDevice, &args)
	return args.copied, c.annotate(err)
}

// checkPeers allows peer-to-peer copies if a pattern arrives intact between any two devices. It tries none if they are turned off for NCCL.
func (c *sharedState) checkPeers(devices []*client) error {
	if nccl.P2PDisabled() {
		return nil
	}
	trial := 0
	for _, floats := range trialCopies(len(devices)) {
		for _, from := range devices {
			trial++
			wrong, err := from.sendToAll(devices, pattern(floats, trial))
			if err != nil {
				return fmt.Errorf("a copy between the GPUs has failed: %w", err)
			}
			if wrong != nil {
				return event.WrongPeerCopy.Mark(fmt.Errorf("a copy from GPU %d to GPU %d has arrived wrong", from.ordinal, wrong.ordinal))
			}
		}
	}
	c.peersIntact = true
	return nil
}

// pattern returns the values of a trial copy. None is zero, and each differs from the value at the same index in other trials.
// So the memory that an earlier trial has left does not pass the check.
func pattern(floats, trial int) []float32 {
	values := make([]float32, floats)
	for i := range values {
		values[i] = float32(trial + i)
	}
	return values
}

// sendToAll copies values from the host to this device, from there to each other one, and back to the host. It returns the first device at
// which they have arrived wrong, or nil.
func (c *client) sendToAll(devices []*client, values []float32) (wrong *client, err error) {
	sent, err := uploadLong(c, values)
	if err != nil {
		return nil, err
	}
	defer c.free(sent)
	arrived := make([]float32, len(values))
	unlock := lock(c, arrived) // Page-locked memory needs no staging buffer.
	defer unlock()
	for _, to := range devices {
		if to == c {
			continue
		}
		moved, err := to.receiveFromPeer(sent)
		if err != nil {
			return nil, err
		}
		clear(arrived)
		err = download(to, arrived, moved)
		to.free(moved)
		if err != nil {
			return nil, err
		}
		if !slices.Equal(arrived, values) {
			return to, nil
		}
	}
	return nil, nil
}
