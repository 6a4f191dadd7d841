// The stand-in of driver.c, with what real machines add to it.
//
// The GPUs are the cards whose digits CUDA_VISIBLE_DEVICES lists, such as 2,3, and each has a UUID. A MIG instance is MIG-, a digit and
// its profile, such as MIG-3.1g; a process sees only the first. The trace names cards, not their numbers in a process.
// STANDIN_TAKEN lists the MiB that other processes hold, by card. A line "left PID MIB" follows each allocation.
// With STANDIN_WRONG_PEER, copies to that card from another deliver zeros. A line "peer PID N" counts the copies between GPUs.
// With WSL_INTEROP, memory that was created for RDMA cannot be mapped, as on a workstation card under WSL 2.
#define cuDeviceGetCount plain_cuDeviceGetCount
#define cudaGetDeviceCount plain_cudaGetDeviceCount
#define cuDeviceGetName plain_cuDeviceGetName
#define cuDeviceGetAttribute plain_cuDeviceGetAttribute
#define cuGetErrorName plain_cuGetErrorName
#define nvmlSystemGetDriverVersion plain_nvmlSystemGetDriverVersion
#define cuMemGetInfo_v2 plain_cuMemGetInfo_v2
#define cuMemCreate plain_cuMemCreate
#define cuMemAlloc_v2 plain_cuMemAlloc_v2
#define cuMemcpyDtoHAsync_v2 plain_cuMemcpyDtoHAsync_v2
#define cuMemcpyAsync plain_cuMemcpyAsync
#define cuLaunchKernel plain_cuLaunchKernel
#define cuLaunchKernelEx plain_cuLaunchKernelEx
#define cuGraphLaunch plain_cuGraphLaunch
#include "driver.c"
#undef cuDeviceGetCount
#undef cudaGetDeviceCount
#undef cuDeviceGetName
#undef cuDeviceGetAttribute
#undef cuGetErrorName
#undef nvmlSystemGetDriverVersion
#undef cuMemGetInfo_v2
#undef cuMemCreate
#undef cuMemAlloc_v2
#undef cuMemcpyDtoHAsync_v2
#undef cuMemcpyAsync
#undef cuLaunchKernel
#undef cuLaunchKernelEx
#undef cuGraphLaunch

enum { UNKNOWN = 999 };

// Identity.
static const char *listed(void) { return getenv("CUDA_VISIBLE_DEVICES") ?: "0,1,2,3,4,5,6,7"; }
static int isMIG(void) { return !strncmp(listed(), "MIG-", 4); }
static int cardOf(int device) { return listed()[isMIG() ? 4 : 2 * device] - '0'; }
static int currentCard(void) { return cardOf((int)context - 1); }

ANSWERS(cuDeviceGetCount, int, isMIG() ? 1 : (strlen(listed()) + 1) / 2)
int cudaGetDeviceCount(int *count) { return cuDeviceGetCount(count); }
int cuDeviceGetUuid_v2(char *id, int device) {
    memset(id, 0xa0 + cardOf(device), 16);
    return 0;
}
int cuDeviceGetName(char *name, int size) {
    if (!isMIG()) return plain_cuDeviceGetName(name, size);
    snprintf(name, size, "NVIDIA H100 80GB HBM3 MIG %.2s", listed() + 6);
    return 0;
}
int nvmlSystemGetDriverVersion(char *text, unsigned size) {
    snprintf(text, size, "575.57.08");
    return 0;
}
int cuGetErrorName(int code, const char **name) {
    if (code != UNKNOWN) return plain_cuGetErrorName(code, name);
    *name = "CUDA_ERROR_UNKNOWN";
    return 0;
}

// Memory.
static size_t held[GPUS + 1];

static size_t unused(void) {
    const char *taken = getenv("STANDIN_TAKEN");
    for (int card = 0; taken && card < currentCard(); card++) {
        taken = strchr(taken, ',');
        if (taken) taken++;
    }
    return MEMORY - (taken ? (size_t)atol(taken) << 20 : 0) - held[context];
}
static int take(size_t size) {
    if (size > unused()) return OUT_OF_MEMORY;
    __sync_fetch_and_add(&held[context], size);
    return report("left", unused() >> 20);
}
int cuMemGetInfo_v2(size_t *left, size_t *total) {
    *left = unused();
    *total = MEMORY;
    return 0;
}
int cuMemAlloc_v2(void **address, size_t size) { return take(size) ?: plain_cuMemAlloc_v2(address, size); }

struct properties { int type, handles, locationType, location; void *win32; unsigned char compression, forRDMA; };
struct allocation { uintptr_t owner; size_t size; int forRDMA; };
static __thread int mappedForRDMA;

int cuDeviceGetAttribute(int *value, int attribute) {
    int ofRDMA = attribute == 103 || attribute == 110 || attribute == 116; // file descriptors as handles; RDMA, also with mapped memory
    if (!ofRDMA || !getenv("WSL_INTEROP")) return plain_cuDeviceGetAttribute(value, attribute);
    *value = 1;
    return 0;
}
int cuMemCreate(struct allocation **handle, size_t size, struct properties *p) {
    *handle = create();
    **handle = (struct allocation){context, size, p->forRDMA};
    return take(size);
}
int cuMemRelease(struct allocation *handle) {
    __sync_fetch_and_sub(&held[handle->owner], handle->size);
    return 0;
}
int cuMemMap(void *address, size_t size, size_t offset, struct allocation *handle) {
    mappedForRDMA = handle->forRDMA;
    return 0;
}
int cuMemSetAccess(void) { return mappedForRDMA && getenv("WSL_INTEROP") ? UNKNOWN : 0; }

// Copies. Kernels compute nothing, so only a download of what the last copy between GPUs has written delivers that, and only once.
static char *arrived;
static size_t arrivedSize;
static pthread_mutex_t copying = PTHREAD_MUTEX_INITIALIZER;

int cuMemcpyHtoDAsync_v2(void *to, void *from, size_t size) {
    memcpy(to, from, size);
    return 0;
}
int cuMemcpyDtoDAsync_v2(void *to, void *from, size_t size) {
    static int copies;
    if (ownerOf(to) == ownerOf(from)) return 0;
    const char *wrong = getenv("STANDIN_WRONG_PEER");
    if (wrong && atoi(wrong) == cardOf(ownerOf(to) - 1)) memset(to, 0, size);
    else memcpy(to, from, size);
    pthread_mutex_lock(&copying);
    arrived = to;
    arrivedSize = size;
    pthread_mutex_unlock(&copying);
    return report("peer", __sync_add_and_fetch(&copies, 1));
}
int cuMemcpyPeerAsync(void *to, void *toContext, void *from, void *fromContext, size_t size) { return cuMemcpyDtoDAsync_v2(to, from, size); }
int cuMemcpyDtoHAsync_v2(void *to, void *from, size_t size) {
    pthread_mutex_lock(&copying);
    int known = from == arrived && size == arrivedSize;
    if (known) arrived = 0;
    pthread_mutex_unlock(&copying);
    if (!known) return deliver(to, size);
    memcpy(to, from, size);
    return 0;
}
int cuMemcpyAsync(void *to, void *from, size_t size) {
    if (!ownerOf(to)) return cuMemcpyDtoHAsync_v2(to, from, size);
    return ownerOf(from) ? cuMemcpyDtoDAsync_v2(to, from, size) : cuMemcpyHtoDAsync_v2(to, from, size);
}

// Launches.
static int launchOnCard(void) { return report("launch", currentCard()); }
int cuLaunchKernel(void) { return launchOnCard(); }
int cuLaunchKernelEx(void) { return launchOnCard(); }
int cuGraphLaunch(void) { return launchOnCard(); }
