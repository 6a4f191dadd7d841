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
	number, message := appendNumber, appendMessage
	const (
		build, portable                           = 3, 4       // fields of CompileOptionsProto
		ordinal, replicas, partitions, assignment = 1, 4, 5, 9 // fields of ExecutableBuildOptionsProto
		replicaCount, partitionCount, ids         = 1, 2, 3    // fields of DeviceAssignmentProto
	)
	anyDevice := number(nil, ordinal, math.MaxUint64) // -1. Left out it means GPU 0, which the process need not have.
	options := number(message(nil, build, number(number(anyDevice, replicas, 1), partitions, 1)), portable, 1)
	// A program for given devices is not portable. It has a replica on each device, so these options replace those above.
	if count := uint64(len(devices)); count > 0 {
		var list []byte
		for _, id := range devices {
			list = number(list, 1, id)
		}
		assigned := message(number(number(nil, replicaCount, count), partitionCount, 1), ids, list)
		options = message(nil, build, message(number(number(anyDevice, replicas, count), partitions, 1), assignment, assigned))
	}
	override := func(name string, value []byte) {
		options = overridden(options, name, value)
	}
	override("xla_gpu_deterministic_ops", number(nil, truthField, 1))
	if platform == "cpu" { // for tests, whose programs are compiled more often than run
		override("xla_cpu_multi_thread_eigen", number(nil, truthField, 0))
		override("xla_backend_optimization_level", number(nil, numberField, 0))
	} else { // the vendor's library computes products, because XLA chooses the tiles of its own kernels by measuring
		override("xla_gpu_enable_triton_gemm", number(nil, truthField, 0))
	}
	if toolkit != "" {
		override("xla_gpu_cuda_data_dir", message(nil, textField, []byte(toolkit)))
	}
	return options
}

// libraries matches the Python packages that, beside the GPU model, decide the bits of a result.
var libraries = regexp.MustCompile(`^(?:jax|nvidia)_(?:\w+_)?(pjrt|cublas|nvcc|cudnn)(?:_cu\d+)?-(.+)\.dist-info$`)

// version extends the version that a plugin reports with the versions of the libraries beside it, and with a checksum of the user's
// XLA_FLAGS. Workers compare the result, and compiled programs are cached under it.
func (p *Plugin) version(own string) string {
	own = strings.Join(strings.Fields(own), " ")
	var parts []string
	packages, _ := os.ReadDir(p.root)
	for _, one := range packages {
		if m := libraries.FindStringSubmatch(one.Name()); m != nil && p.gpu() {
			parts = append(parts, m[1]+" "+m[2])
		}
	}
	if flags := userFlags(); flags != "" {
		parts = append(parts, fmt.Sprintf("XLA_FLAGS %08x", crc32.ChecksumIEEE([]byte(flags))))
	}
	if len(parts) > 0 {
		own += " [" + strings.Join(parts, ", ") + "]"
	}
	return own
}
