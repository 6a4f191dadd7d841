package xla

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/event"
)

// On some machines, such as those with an IOMMU between their GPUs, a peer-to-peer copy reports success and delivers zeros or stale memory.

// peers is the verdict on copies between the GPUs of a worker.
type peers struct {
	checked sync.Once
	wrong   bool
	err     error
}

// trialCopies are the floats of the copies that are checked. Drivers take other ways for long copies than for short ones.
var trialCopies = [...]int{1 << 8, 1 << 20}

// receive starts to copy so many floats from another device to this one. The first call checks the copies between all GPUs.
func (c *client) receive(from *client, buffer handle, floats int) (handle, error) {
	p := &c.peers
	p.checked.Do(func() { p.wrong, p.err = checkPeers(c.cards) })
	switch {
	case p.err != nil:
		return nil, p.err
	case !p.wrong:
		return c.receiveFromPeer(buffer)
	}
	values := make([]float32, floats)
	if err := download(from, values, buffer); err != nil {
		return nil, err
	}
	return upload(c, values)
}

// receiveFromPeer starts a peer-to-peer copy.
func (c *client) receiveFromPeer(buffer handle) (handle, error) {
	if err := c.watch([]handle{buffer}); err != nil {
		return nil, err
	}
	args := struct {
		header
		buffer, device, copied handle
		_                      room
	}{buffer: buffer, device: c.device}
	err := call(c.plugin, bufferToDevice, &args)
	return args.copied, c.blame(err)
}

// checkPeers reports whether a pattern arrives wrong between any two GPUs, and tells the user.
func checkPeers(cards []*client) (wrong bool, err error) {
	trial := 0
	for _, from := range cards {
		for _, to := range cards {
			if from == to {
				continue
			}
			for _, floats := range trialCopies {
				trial++
				arrives, err := to.receivesIntact(from, pattern(floats, trial))
				if err != nil {
					return false, err
				}
				if !arrives {
					slog.Warn(fmt.Sprintf("a copy from GPU %d to GPU %d has arrived wrong, so copies between GPUs go through the host, which is slower. "+
						"NCCL may need NCCL_P2P_DISABLE=1 on this machine", from.ordinal, to.ordinal), event.WrongPeerCopy.Attr(""))
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// pattern has no zeros, and no element equals that of another trial. So the memory that an earlier trial has left does not pass.
func pattern(floats, trial int) []float32 {
	values := make([]float32, floats)
	for i := range values {
		values[i] = float32(trial + i)
	}
	return values
}

// receivesIntact copies values from the host to a device, from there to this one, and back to the host.
func (c *client) receivesIntact(from *client, values []float32) (bool, error) {
	sent, err := upload(from, values)
	if err != nil {
		return false, err
	}
	defer from.free(sent)
	moved, err := c.receiveFromPeer(sent)
	if err != nil {
		return false, err
	}
	defer c.free(moved)
	arrived := make([]float32, len(values))
	err = download(c, arrived, moved)
	return slices.Equal(arrived, values), err
}
