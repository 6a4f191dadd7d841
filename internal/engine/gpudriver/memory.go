package gpudriver

import (
	"runtime"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
)

// Memory returns the free and total memory of a GPU, or zeros if the GPU does not answer. The query creates a context for a
// moment, whose memory counts as used.
func Memory(gpu int) gpumemory.Occupancy {
	m, _ := memory(gpu)
	return m
}

// memory is Memory with the driver's error code.
func memory(gpu int) (m gpumemory.Occupancy, code int32) {
	gpus, code := initDriver()
	var retain func(context *uintptr, device int32) int32
	var release func(device int32) int32
	var enter func(context uintptr) int32
	var ask func(free, total *int64) int32
	if gpu < 0 || gpu >= gpus || !bind(driverName, map[string]any{
		"cuDevicePrimaryCtxRetain": &retain, "cuDevicePrimaryCtxRelease_v2": &release, "cuCtxSetCurrent": &enter, "cuMemGetInfo_v2": &ask,
	}) {
		return m, code
	}
	runtime.LockOSThread() // a context belongs to a thread
	defer runtime.UnlockOSThread()
	var context uintptr
	code = retain(&context, int32(gpu))
	if code != 0 { // the GPU is in exclusive mode, or broken
		return m, code
	}
	defer release(int32(gpu))
	defer enter(0)
	code = enter(context)
	if code == 0 {
		code = ask(&m.Free, &m.Total)
	}
	if code != 0 {
		return gpumemory.Occupancy{}, code
	}
	return m, 0
}
