package xla

import (
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// Fields of XLA's protocol buffers.
const (
	overridesField                     = 7       // a field of CompileOptionsProto
	textField, truthField, numberField = 1, 2, 3 // fields of OptionOverrideProto
)

func appendNumber(b []byte, field protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

func appendMessage(b []byte, field protowire.Number, m []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), m)
}

// overridden returns compile options with a further setting of XLA. If a name is set several times, the last setting counts.
func overridden(options []byte, name string, value []byte) []byte {
	// An override is an entry of a map, whose key is field 1 and whose value is field 2.
	return appendMessage(slices.Clip(options), overridesField, appendMessage(appendMessage(nil, 1, []byte(name)), 2, value))
}

// withLeastGraph returns a client whose programs use a CUDA graph only for at least the given number of consecutive kernels. They
// launch fewer kernels one by one.
func (c *client) withLeastGraph(kernels uint64) *client {
	other := *c
	other.options = overridden(c.options, "xla_gpu_graph_min_graph_size", appendNumber(nil, numberField, kernels))
	return &other
}

// compileOptions returns a serialised CompileOptionsProto. devices lists the devices on which a program runs together, and is empty
// for a program that may run on any one device. The options select deterministic operations.
func compileOptions(platform string, devices []uint64, toolkit string) []byte {
	on, off := appendNumber(nil, truthField, 1), appendNumber(nil, truthField, 0)
	options := overridden(placementOptions(devices), "xla_gpu_deterministic_ops", on)
	if platform == "cpu" { // for tests, whose programs are compiled more often than run
		options = overridden(options, "xla_cpu_multi_thread_eigen", off)
		options = overridden(options, "xla_backend_optimization_level", appendNumber(nil, numberField, 0))
	} else { // the vendor's library computes products, because XLA chooses the tiles of its own kernels by measuring
		options = overridden(options, "xla_gpu_enable_triton_gemm", off)
	}
	if toolkit != "" {
		options = overridden(options, "xla_gpu_cuda_data_dir", appendMessage(nil, textField, []byte(toolkit)))
	}
	return options
}

// placementOptions returns the fields of a CompileOptionsProto that say where a program runs. It has a replica on each of the devices.
// Without devices it is portable, which means that each launch names a device.
func placementOptions(devices []uint64) []byte {
	const (
		buildField, portableField                                     = 3, 4       // of CompileOptionsProto
		ordinalField, replicasField, partitionsField, assignmentField = 1, 4, 5, 9 // of ExecutableBuildOptionsProto
		replicaCountField, partitionCountField, devicesField          = 1, 2, 3    // of DeviceAssignmentProto
		idField                                                       = 1          // of its ComputationDevice
	)
	replicas := uint64(max(1, len(devices)))
	build := appendNumber(nil, ordinalField, math.MaxUint64) // -1. Left out it means GPU 0, which the process need not have.
	build = appendNumber(build, replicasField, replicas)
	build = appendNumber(build, partitionsField, 1)
	if len(devices) == 0 {
		return appendNumber(appendMessage(nil, buildField, build), portableField, 1)
	}
	var ids []byte
	for _, id := range devices {
		ids = appendNumber(ids, idField, id)
	}
	assignment := appendNumber(nil, replicaCountField, replicas)
	assignment = appendNumber(assignment, partitionCountField, 1)
	assignment = appendMessage(assignment, devicesField, ids)
	return appendMessage(nil, buildField, appendMessage(build, assignmentField, assignment))
}

// libraries matches the Python packages that, beside the GPU model, decide the bits of a result.
var libraries = regexp.MustCompile(`^(?:jax|nvidia)_(?:\w+_)?(pjrt|cublas|nvcc|cudnn)(?:_cu\d+)?-(.+)\.dist-info$`)

// version extends the version that a plugin reports with the versions of the libraries beside it, and with a checksum of the user's
// flags for XLA. Workers compare the result, and compiled programs are cached under it.
func (p *Plugin) version(version, flags string) string {
	version = strings.Join(strings.Fields(version), " ")
	var parts []string
	packages, _ := os.ReadDir(p.root)
	for _, entry := range packages {
		if m := libraries.FindStringSubmatch(entry.Name()); m != nil && p.isGPU() {
			parts = append(parts, m[1]+" "+m[2])
		}
	}
	if flags != "" {
		parts = append(parts, fmt.Sprintf("XLA_FLAGS %08x", crc32.ChecksumIEEE([]byte(flags))))
	}
	if len(parts) > 0 {
		version += " [" + strings.Join(parts, ", ") + "]"
	}
	return version
}
