package onednn

import (
	"fmt"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/machine/installed"
)

// library is the loaded shim.
type library struct {
	path    string
	version string
	isa     string // processor instructions in use
	block   int    // channels side by side in a vector: 16 with AVX-512, otherwise 8
	bf16    int    // support for bfloat16: 2 in hardware, 1 emulated, 0 too slow to use

	pointwise bool // the shim has the kernels of shim/pointwise.h
	matmul    bool // the shim has the kernels of shim/matmul.h

	vectors uintptr // address of the kernel vectors, or 0 if the shim lacks the kernels of shim/vectors.h

	alloc func(bytes int64) uintptr
	free  func(p uintptr, bytes int64)
	find  func(kernel string, bf16 int64) uintptr // the address of a kernel, or 0 if the shim lacks it

	// A conv is a primitive for a convolution. errorOf is "" if it is valid, and kernelOf names its implementation in oneDNN.
	newConv     func(g *geometry, like uintptr) uintptr
	freeConv    func(conv uintptr)
	errorOf     func(conv uintptr) string
	kernelOf    func(conv uintptr) string
	convWeights func(conv uintptr) int64 // bytes of a primitive's weights
	convScratch func(conv uintptr) int64 // bytes that a primitive needs to run
	convBlocked func(conv uintptr) int64 // 1 if the kernel unpack knows the layout of a primitive's weight gradient
	run, pack   uintptr                  // kernels that run a primitive and pack its weights
	flushing    uintptr                  // calls a kernel with denormal numbers flushed to zero
}

// sameKernel reports whether a new primitive is valid, and uses the same implementation as other.
func (l *library) sameKernel(primitive, other uintptr) bool {
	return l.errorOf(primitive) == "" && l.kernelOf(primitive) == l.kernelOf(other)
}

// abi is METRIX_ABI of shim.h.
const abi = 13

// load opens the shim at path and starts oneDNN.
func load(path string) (l *library, err error) {
	installed.WithoutThreads(func() { l, err = openShim(path) })
	return l, err
}

// openShim binds the functions of the shim at path, checks its interface, and starts it.
func openShim(path string) (*library, error) {
	handle, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_LOCAL)
	if err != nil {
		return nil, fmt.Errorf("onednn: loading %s: %w", path, err)
	}
	l := &library{path: path}
	var start, block, bf16, version, shimABI func() int64
	var isa func() int32
	for name, target := range map[string]any{
		"mx_start": &start, "mx_abi": &shimABI, "mx_block": &block, "mx_bf16": &bf16, "mx_version": &version, "mx_kernel": &l.find,
		"dnnl_get_effective_cpu_isa": &isa, "mx_alloc": &l.alloc, "mx_free": &l.free,
		"mx_conv": &l.newConv, "mx_conv_free": &l.freeConv, "mx_conv_error": &l.errorOf, "mx_conv_way": &l.kernelOf,
		"mx_conv_weights": &l.convWeights, "mx_conv_scratch": &l.convScratch, "mx_conv_blocked": &l.convBlocked,
		"mx_conv_run": &l.run, "mx_conv_pack": &l.pack, "mx_flushing": &l.flushing,
	} {
		address, err := purego.Dlsym(handle, name)
		if err != nil {
			return nil, fmt.Errorf("onednn: %s lacks %s: rebuild it: %w", path, name, err)
		}
		// A kernel is kept as its address. Any other target is a Go function, which purego binds.
		if kernel, ok := target.(*uintptr); ok {
			*kernel = address
			continue
		}
		purego.RegisterFunc(target, address)
	}
	if n := shimABI(); n != abi {
		return nil, fmt.Errorf("onednn: %s has interface %d, this program %d: rebuild it", path, n, abi)
	}
	const started, otherRuntime = 0, 2 // results of mx_start
	if status := start(); status == otherRuntime {
		return nil, fmt.Errorf("onednn: %s: this oneDNN is built for TBB or a GPU runtime: use one built for OpenMP, as Debian's", path)
	} else if status != started {
		return nil, fmt.Errorf("onednn: %s: oneDNN has no engine for this processor", path)
	}
	v := version() // such as 30402 for 3.4.2
	l.version = fmt.Sprintf("%d.%d.%d", v/10000, v/100%100, v%100)
	l.isa = isaName(isa())
	l.block, l.bf16 = int(block()), int(bf16())
	l.pointwise = l.find("pointwise", 0) != 0
	l.matmul = l.find("matmul", 0) != 0
	l.vectors = l.find("vectors", 0)
	return l, nil
}
