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

// LocalRank names the environment variable in which torchrun and metrix train number the processes of one host.
const LocalRank = "LOCAL_RANK"

// deviceOf resolves the value of --device, which may be RankDevice, to the index of a GPU.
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

// deviceFor is deviceOf if the named engine may use a GPU. Other engines skip the search for a free GPU, which disturbs the GPUs.
func deviceFor(name string, device int) (int, error) {
	if IsGPU(name) || name == "auto" && (Accelerated() || cuda.Built) {
		return deviceOf(device)
	}
	return device, nil
}

// Visible counts the GPUs that this process sees: NVIDIA's, or if there are none, AMD's or Intel's.
func Visible() int {
	if n := len(probe.Devices()); n > 0 {
		return n
	}
	return otherGPUs(os.DirFS("/"), os.LookupEnv)
}

// visibleDevices returns the environment variables that restrict the visible GPUs of AMD or Intel, given the PCI vendor ID.
func visibleDevices(vendor string) []string {
	return map[string][]string{
		"0x1002": {"ROCR_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "CUDA_VISIBLE_DEVICES"}, // AMD
		"0x8086": {"ZE_AFFINITY_MASK"},                                                    // Intel
	}[vendor]
}

// otherGPUs counts the GPUs of AMD or Intel. A render node counts only if it belongs to a PCI device of these vendors, which the idle
// partitions of an MI300 do not. It must also be possible to open it: control groups deny access to a node, but do not hide it.
func otherGPUs(root fs.FS, lookup func(string) (string, bool)) (most int) {
	nodes, _ := fs.Glob(root, "dev/dri/renderD*")
	byVendor := map[string]int{}
	for _, node := range nodes {
		text, _ := fs.ReadFile(root, "sys/class/drm/"+path.Base(node)+"/device/vendor")
		vendor := strings.TrimSpace(string(text))
		if visibleDevices(vendor) != nil && canOpen(root, node) {
			byVendor[vendor]++
		}
	}
	for vendor, n := range byVendor {
		for _, name := range visibleDevices(vendor) {
			if list, set := lookup(name); set {
				// The variable is a list of GPUs, separated by commas. An empty list, or -1, hides them all.
				n = min(n, len(strings.FieldsFunc(strings.TrimPrefix(list, "-1"), func(r rune) bool { return r == ',' })))
			}
		}
		most = max(most, n)
	}
	return most
}

func canOpen(root fs.FS, name string) bool {
	f, err := root.Open(name)
	return err == nil && f.Close() == nil
}

// DeviceOfRank assigns the visible GPUs to the processes of a host: process i takes GPU i. If
// there are more processes than GPUs, they share the GPUs.
func DeviceOfRank(rank string, devices int) (int, error) {
	process, err := parseRank(rank)
	return process % max(1, devices), err
}

// parseRank reads the value of the variable LocalRank.
func parseRank(rank string) (int, error) {
	process, err := strconv.Atoi(rank)
	if err != nil || process < 0 {
		return 0, fmt.Errorf("%s is %q; it must be the number of this process on its host, from 0", LocalRank, rank)
	}
	return process, nil
}
