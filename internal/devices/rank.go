package devices

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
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

// deviceFor is deviceOf if the engine of a name may take a GPU. Looking for a free one would disturb the GPUs in vain otherwise.
func deviceFor(name string, device int) (int, error) {
	if IsGPU(name) || name == "auto" && (Accelerated() || cuda.Built) {
		return deviceOf(device)
	}
	return device, nil
}

// Visible counts the GPUs that this process sees: NVIDIA's, or else those of others.
func Visible() int {
	if n := len(probe.Devices()); n > 0 {
		return n
	}
	return otherGPUs(os.DirFS("/"), os.LookupEnv)
}

// visibleDevices are the variables that restrict the GPUs of AMD and Intel, by PCI vendor.
func visibleDevices(vendor string) []string {
	return map[string][]string{
		"0x1002": {"ROCR_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "CUDA_VISIBLE_DEVICES"},
		"0x8086": {"ZE_AFFINITY_MASK"},
	}[vendor]
}

// otherGPUs counts those of AMD or Intel. A render node is one only if it belongs to such a PCI device, unlike the idle partitions of an
// MI300, and can be opened: control groups forbid that, but do not hide it.
func otherGPUs(root fs.FS, lookup func(string) (string, bool)) (most int) {
	nodes, _ := fs.Glob(root, "dev/dri/renderD*")
	byVendor := map[string]int{}
	for _, node := range nodes {
		text, _ := fs.ReadFile(root, "sys/class/drm/"+path.Base(node)+"/device/vendor")
		if vendor := strings.TrimSpace(string(text)); visibleDevices(vendor) != nil {
			if f, err := root.Open(node); err == nil && f.Close() == nil {
				byVendor[vendor]++
			}
		}
	}
	for vendor, n := range byVendor {
		for _, name := range visibleDevices(vendor) {
			if list, set := lookup(name); set {
				n = min(n, len(strings.FieldsFunc(strings.TrimPrefix(list, "-1"), func(r rune) bool { return r == ',' })))
			}
		}
		most = max(most, n)
	}
	return most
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
