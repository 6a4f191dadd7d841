package engines

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/metrixml/metrix/engine/cuda/probe"
)

// DeviceUsage explains --device.
const DeviceUsage = "number of the GPU, from 0 among the visible ones; -1 takes the number in LOCAL_RANK (set by torchrun and metrix train) or the first free GPU"

// RankDevice asks for the GPU of this process's local rank, or the first that is free, instead of one by its number.
const RankDevice = -1

// LocalRank is how torchrun and metrix train tell the processes of one host apart.
const LocalRank = "LOCAL_RANK"

// deviceOf is the GPU for --device.
func deviceOf(device int) (int, error) {
	if device != RankDevice {
		return device, nil
	}
	rank := os.Getenv(LocalRank)
	if rank == "" {
		return probe.FreeCard(), nil
	}
	return DeviceOfRank(rank, Visible())
}

// Visible counts the GPUs that this process sees: NVIDIA's, or else those of others.
func Visible() int {
	if n := len(probe.Devices()); n > 0 {
		return n
	}
	nodes, _ := filepath.Glob("/dev/dri/renderD*")
	return len(nodes)
}

// DeviceOfRank deals the visible GPUs to the processes of a host: process i takes GPU i, and where
// there are more processes than GPUs they share them.
func DeviceOfRank(rank string, devices int) (int, error) {
	i, err := strconv.Atoi(rank)
	if err != nil || i < 0 {
		return 0, fmt.Errorf("%s is %q; it must be the number of this process on its host, from 0", LocalRank, rank)
	}
	return i % max(1, devices), nil
}
