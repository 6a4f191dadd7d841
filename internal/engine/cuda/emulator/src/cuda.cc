// The driver's entry points: devices, contexts, memory, streams, modules, launches. Names and numbers are those of the
// CUDA 12 driver API.
#include <algorithm>
#include <cstdio>
#include <cstring>
#include <set>
#include <string>
#include <vector>

#include "fibers.h"
#include "internal.h"
#include "kernels.h"

#define API extern "C" __attribute__((visibility("default"))) int

using namespace emulator;

namespace {

struct Context {
    int references; // of a primary context
};

struct Module {
    std::set<std::string> entries;
};

bool initialised;
Context *primary;
std::vector<Context *> contexts;
thread_local std::vector<Context *> current;
long launches;

void endContext(Context *c) {
    contexts.erase(std::remove(contexts.begin(), contexts.end(), c), contexts.end());
    delete c;
    if (contexts.empty()) {
        drain();
        forget();
        releaseAll();
    }
}

bool live(Context *c) { return std::find(contexts.begin(), contexts.end(), c) != contexts.end(); }

// enter returns the error of a call that needs a context: none is current, or it is lost.
int enter() {
    if (!initialised)
        return NotInitialized;
    if (current.empty() || current.back() == nullptr || !live(current.back()))
        return InvalidContext;
    return lost();
}

} // namespace

// ---- initialisation and devices ----

API cuInit(unsigned) {
    if (failing("nodevice") > 0)
        return NoDevice;
    initialised = true;
    return Success;
}

API cuDriverGetVersion(int *version) {
    *version = failing("olddriver") > 0 ? 11040 : 12090;
    return Success;
}

API cuDeviceGetCount(int *count) {
    *count = int(option("METRIX_EMULATOR_DEVICES", 1));
    return initialised ? Success : NotInitialized;
}

API cuDeviceGet(int *device, int ordinal) {
    if (!initialised)
        return NotInitialized;
    *device = ordinal;
    return ordinal >= 0 && ordinal < option("METRIX_EMULATOR_DEVICES", 1) ? Success : InvalidDevice;
}

API cuDeviceGetName(char *name, int length, int) {
    snprintf(name, size_t(length), "Metrix CPU emulator");
    return Success;
}

API cuDeviceTotalMem_v2(size_t *bytes, int) {
    *bytes = capacity();
    return Success;
}

API cuDeviceGetAttribute(int *value, int attribute, int) {
    const long capability = option("METRIX_EMULATOR_CAPABILITY", 80);
    switch (attribute) {
    case 36: *value = 1000000; break; // the memory's clock rate in kHz
    case 37: *value = 256; break;     // its bus in bits
    case 75: *value = int(capability / 10); break;
    case 76: *value = int(capability % 10); break;
    default: *value = 0;
    }
    return Success;
}

// ---- contexts ----

API cuCtxCreate_v2(Context **context, unsigned, int) {
    if (!initialised)
        return NotInitialized;
    Lock lock(mutex());
    *context = new Context{0};
    contexts.push_back(*context);
    current.push_back(*context);
    return Success;
}

API cuCtxDestroy_v2(Context *context) {
    Lock lock(mutex());
    if (!live(context))
        return InvalidContext;
    if (!current.empty() && current.back() == context)
        current.pop_back();
    endContext(context);
    return Success;
}

API cuCtxSetCurrent(Context *context) {
    Lock lock(mutex());
    if (context != nullptr && (!live(context) || failing("context") > 0))
        return InvalidContext;
    if (!current.empty())
        current.pop_back();
    if (context != nullptr)
        current.push_back(context);
    return Success;
}

API cuCtxSynchronize() {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    return drain();
}

API cuDevicePrimaryCtxRetain(Context **context, int) {
    Lock lock(mutex());
    if (!initialised)
        return NotInitialized;
    if (primary == nullptr) {
        primary = new Context{0};
        contexts.push_back(primary);
    }
    primary->references++;
    *context = primary;
    return Success;
}

API cuDevicePrimaryCtxRelease_v2(int) {
    Lock lock(mutex());
    if (primary == nullptr)
        return InvalidContext;
    if (--primary->references == 0) {
        endContext(primary);
        primary = nullptr;
    }
    return Success;
}

// ---- memory ----

API cuMemAlloc_v2(void **p, size_t size) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (size == 0)
        return InvalidValue;
    *p = allocate(size);
    return *p == nullptr ? OutOfMemory : Success;
}

API cuMemFree_v2(void *p) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (p == nullptr)
        return Success;
    if (int e = drain()) // a free waits for the card
        return e;
    int e = release(p);
    if (e == IllegalAddress)
        lose(e);
    return e;
}

API cuMemGetInfo_v2(size_t *available, size_t *total) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    *total = capacity();
    *available = *total - std::min(*total, used());
    return Success;
}

namespace {

// copy checks both ends, of which some lie on the card, and enqueues the copy. One from or to the host, whose memory is
// not page-locked, has ended when this returns.
int copy(void *dst, bool toCard, const void *src, bool fromCard, size_t size, CUstream stream) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (size == 0)
        return Success;
    if (within(dst, size) != toCard || within(src, size) != fromCard)
        return InvalidValue;
    int e = enqueue(stream, [=] {
        memmove(dst, src, size);
        return 0;
    });
    return e == 0 && !(toCard && fromCard) ? finish(stream) : e;
}

} // namespace

API cuMemcpyHtoD_v2(void *dst, const void *src, size_t n) { return copy(dst, true, src, false, n, nullptr); }
API cuMemcpyDtoH_v2(void *dst, const void *src, size_t n) { return copy(dst, false, src, true, n, nullptr); }
API cuMemcpyHtoDAsync_v2(void *dst, const void *src, size_t n, CUstream s) { return copy(dst, true, src, false, n, s); }
API cuMemcpyDtoDAsync_v2(void *dst, const void *src, size_t n, CUstream s) { return copy(dst, true, src, true, n, s); }

API cuMemsetD8Async(void *p, unsigned char value, size_t n, CUstream stream) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (n > 0 && !within(p, n))
        return InvalidValue;
    return enqueue(stream, [=] {
        memset(p, value, n);
        return 0;
    });
}
API cuMemsetD8_v2(void *p, unsigned char value, size_t n) { return cuMemsetD8Async(p, value, n, nullptr); }

// ---- streams ----

API cuStreamCreate(CUstream *stream, unsigned flags) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (flags != 1) // one that waits for the default stream
        return NotSupported;
    *stream = newStream();
    return Success;
}

API cuStreamDestroy_v2(CUstream stream) {
    Lock lock(mutex());
    return destroyStream(stream);
}

API cuStreamSynchronize(CUstream stream) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    return finish(stream);
}

// ---- modules ----

API cuModuleLoadData(Module **module, const char *image) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (strstr(image, ".version") == nullptr)
        return InvalidSource;
    if (failing("olddriver") > 0)
        return UnsupportedPTXVersion;
    const char *target = strstr(image, ".target sm_");
    if (target == nullptr || atol(target + 11) > option("METRIX_EMULATOR_CAPABILITY", 80))
        return InvalidSource;
    auto m = new Module;
    for (const char *at = strstr(image, ".entry "); at != nullptr; at = strstr(at, ".entry ")) {
        at += 7;
        m->entries.insert(std::string(at, strcspn(at, " (\n\t")));
    }
    *module = m;
    return Success;
}

API cuModuleUnload(Module *module) {
    delete module;
    return Success;
}

API cuModuleGetFunction(const Kernel **function, Module *module, const char *name) {
    *function = module->entries.count(name) > 0 ? findKernel(name) : nullptr;
    return *function == nullptr ? NotFound : Success;
}

API cuLaunchKernel(const Kernel *kernel, unsigned gx, unsigned gy, unsigned gz, unsigned bx, unsigned by, unsigned bz, unsigned shared,
                   CUstream stream, void **params, void **extra) {
    Lock lock(mutex());
    if (int e = enter())
        return e;
    if (kernel == nullptr)
        return InvalidHandle;
    if (extra != nullptr)
        return NotSupported;
    if (gx == 0 || gy == 0 || gz == 0 || bx == 0 || by == 0 || bz == 0 || gx > 0x7fffffff || gy > 65535 || gz > 65535 || bz > 64 || shared > 48 << 10)
        return InvalidValue;
    if (uint64_t(bx) * by * bz > 256) // the bound every kernel is compiled with
        return LaunchOutOfResources;
    auto body = kernel->bind(params);
    const Grid grid = {{gx, gy, gz}, {bx, by, bz}};
    return enqueue(stream, [=]() -> int {
        launches++;
        if (long n = failing("xid"); n > 0 && launches >= n)
            return LaunchFailed;
        if (body == nullptr)
            return IllegalAddress;
        const char *order = getenv("METRIX_EMULATOR_ORDER");
        const bool reverse = order != nullptr && strstr(order, "reverse") != nullptr;
        int e = run(grid, [](void *f) { (*(std::function<void()> *)f)(); }, (void *)&body, reverse);
        if (e != 0)
            fprintf(stderr, "metrix emulator: kernel %s, grid %u x %u x %u, block %u x %u x %u: error %d\n", kernel->name, gx, gy, gz, bx, by, bz, e);
        return e;
    });
}

// ---- of the emulator alone ----

// metrixEmulatorBlocks returns the number of blocks that are still allocated.
API metrixEmulatorBlocks() {
    Lock lock(mutex());
    return int(blocks());
}

// metrixEmulatorReferences returns the number of references to the primary context.
API metrixEmulatorReferences() {
    Lock lock(mutex());
    return primary == nullptr ? 0 : primary->references;
}
