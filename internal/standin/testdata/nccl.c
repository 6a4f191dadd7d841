// A stand-in for NCCL that really sums, in the streams of streams.c, among processes that share their home folder. It holds its caller to
// NCCL's documents, and is as unhelpful as these allow:
//   - A group is in progress at first, and its kernels reach their streams only later.
//   - A size that is larger than all before waits for all ranks, as when NCCL connects them.
//   - A lost rank gives no error. Kernels wait for it until they are aborted.
//   - An aborted kernel leaves rubbish. Every other time, it also gives rubbish to the other ranks, which see no error.
//
// standinFault(NAME, N), or STANDIN_NCCL_FAULT="NAME N", makes the Nth of something fail. NAME is a function without "nccl", or:
//   connection, launch   which fails in the background
//   transfer             a kernel never ends, and the communicator has an error
//   transfer-on-0        the same on rank 0 alone; a rank that is aborted before its own fault would meet that in its next communicator
//   sum                  a kernel is wrong in one bit
//   hang                 a kernel never ends, and nothing has an error
//   kill-connecting, kill-summing   the process is killed
// CommAbort hangs until the next call of standinFault. These faults last as long:
//   wrong-above          every sum of more than N KiB is wrong in one bit of its last element
//   flap                 the Nth transfer of every communicator fails
//   slow                 every kernel takes N ms longer
// STANDIN_NCCL_NETWORK is the network in the log, and STANDIN_NCCL_GDR its word on GPUDirect RDMA: 0 or 1.
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/random.h>

enum { SUCCESS, SYSTEM_ERROR = 2, INVALID_ARGUMENT = 4, INVALID_USAGE = 5, REMOTE_ERROR = 6, IN_PROGRESS = 7 };
enum { MOST_RANKS = 16, CHUNK = 1 << 18, RUBBISH = 0x7f };

static char faultName[32];
static int faultIn;

void standinFault(const char *name, int n) {
    pthread_mutex_lock(&lock);
    snprintf(faultName, sizeof faultName, "%s", name);
    faultIn = n;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

// standinFaultIn is how many more calls the fault is away, and at most 0 once it has happened.
int standinFaultIn(void) {
    pthread_mutex_lock(&lock);
    int n = faultIn;
    pthread_mutex_unlock(&lock);
    return n;
}

__attribute__((constructor)) static void readFault(void) {
    if (getenv("STANDIN_NCCL_FAULT")) sscanf(getenv("STANDIN_NCCL_FAULT"), "%31s %d", faultName, &faultIn);
}

static bool fails(const char *name) {
    pthread_mutex_lock(&lock);
    bool due = !strcmp(name, faultName) && --faultIn == 0;
    pthread_mutex_unlock(&lock);
    return due;
}

// lastingFault returns the N of a fault that is not counted down, or 0.
static int lastingFault(const char *name) {
    pthread_mutex_lock(&lock);
    int n = strcmp(name, faultName) ? 0 : faultIn;
    pthread_mutex_unlock(&lock);
    return n;
}

// What the other ranks see of a rank. posted and consumed count chunks.
struct shared {
    _Atomic long joined, calls, posted, consumed, garbles;
    size_t count;
    int width;
    _Alignas(8) char chunk[CHUNK];
};

struct kernel { struct comm *comm; struct loan *loan; struct stream *stream; size_t count; int width; };

// A communicator is never freed, so that a use after its abort shows.
struct comm {
    int ranks, rank;
    struct shared *all;
    _Atomic int state, aborted, entered, kernels;
    bool grouped, connected, connects;
    int polls; // until the pending kernel is in its stream
    size_t largest;
    int transfers;
    struct kernel *pending;
};

static __thread struct { int depth, error, count; struct comm *comms[MOST_RANKS]; } group;

static void enter(struct comm *c) {
    require(c && !c->aborted, "a communicator is used after its abort");
    require(!c->entered++, "two threads use a communicator at once");
}
static int leave(struct comm *c, int code) {
    c->entered--;
    return code;
}
static int failGroup(int code) { return group.error = code; }
static void addToGroup(struct comm *c) {
    require(group.depth > 0 && !c->grouped, "the stand-in takes one call for each rank, within a group");
    c->grouped = true;
    group.comms[group.count++] = c;
}

int ncclGetVersion(int *version) {
    *version = 22907;
    return SUCCESS;
}
const char *ncclGetErrorString(int code) { return code == REMOTE_ERROR ? "remote process exited or there was a network error" : "unhandled system error"; }
const char *ncclGetLastError(struct comm *c) { return "a fault of the stand-in"; }

static int openID(const uint64_t *id, int flags) {
    char path[4096];
    snprintf(path, sizeof path, "%s/.nccl-%016lx%016lx", getenv("HOME"), id[0], id[15]);
    return open(path, O_RDWR | O_CLOEXEC | flags, 0600);
}

int ncclGetUniqueId(uint64_t *id) {
    if (fails("GetUniqueId") || getrandom(id, 128, 0) != 128) return SYSTEM_ERROR;
    int file = openID(id, O_CREAT);
    return file < 0 || ftruncate(file, MOST_RANKS * sizeof(struct shared)) || close(file) ? SYSTEM_ERROR : SUCCESS;
}

struct config { size_t size; unsigned magic, version; int blocking; };

int ncclCommInitRankScalable(struct comm **out, int ranks, int rank, int ids, const uint64_t *id, struct config *config) {
    require(config && config->size >= sizeof *config && config->magic == 0xcafebeef, "the configuration is not initialised");
    require(config->version >= 21400 && !config->blocking, "only a non-blocking communicator can be aborted");
    require(ids == 1 && rank >= 0 && rank < ranks && ranks <= MOST_RANKS, "a rank is out of range");
    *out = 0;
    if (fails("CommInitRankScalable")) return failGroup(SYSTEM_ERROR);
    if (fails("kill-connecting")) raise(SIGKILL);
    int file = openID(id, 0);
    require(file >= 0, "nobody has made this id");
    struct comm *c = *out = malloc(sizeof *c);
    *c = (struct comm){ranks, rank, mmap(0, MOST_RANKS * sizeof *c->all, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0)};
    close(file);
    addToGroup(c);
    return SUCCESS;
}

int ncclAllReduce(void *from, void *to, size_t count, int kind, int operation, struct comm *c, struct stream *stream) {
    enum { INT32 = 2, INT64 = 4, SUM = 0 };
    enter(c);
    require(c->state != IN_PROGRESS, "a communicator is used before its last call has ended");
    require(from == to && (kind == INT32 || kind == INT64) && operation == SUM, "only sums of integers have no order");
    if (c->state) return leave(c, failGroup(c->state));
    if (fails("AllReduce")) return leave(c, INVALID_ARGUMENT); // which leaves the group as it is
    struct loan *l = findLoan(0, to, false);
    require(l && l->holds && l->ordered == stream, "a kernel does not wait for its buffer, or nobody holds that");
    l->unqueued++;
    l->users++;
    c->pending = malloc(sizeof *c->pending);
    *c->pending = (struct kernel){c, l, stream, count, kind == INT64 ? 8 : 4};
    addToGroup(c);
    return leave(c, SUCCESS);
}

int ncclGroupStart(void) {
    if (fails("GroupStart")) return SYSTEM_ERROR;
    group.depth++;
    return SUCCESS;
}

static void begin(struct comm *c) {
    struct shared *own = c->all + c->rank;
    c->state = IN_PROGRESS;
    c->polls = 2;
    if (c->connected) {
        c->connects = c->pending->count > c->largest;
        if (c->connects) c->largest = c->pending->count;
        own->calls++;
    } else if (fails("connection")) {
        c->state = SYSTEM_ERROR;
    } else {
        require(!own->joined, "two devices have the same rank");
        own->joined = c->ranks;
    }
}

int ncclGroupEnd(void) {
    require(group.depth > 0, "a group ends that has not begun on this thread");
    if (--group.depth) return SUCCESS;
    int code = group.error ?: fails("GroupEnd") ? SYSTEM_ERROR : IN_PROGRESS;
    for (int i = 0; i < group.count; i++) {
        struct comm *c = group.comms[i];
        enter(c);
        c->grouped = false;
        if (code == IN_PROGRESS) begin(c);
        else c->state = code;
        leave(c, code);
    }
    group.count = group.error = 0;
    return code;
}

// reached waits until a counter of a rank has a value. It is false if either rank has been aborted.
static bool reached(struct comm *c, int rank, _Atomic long *counter, long value) {
    for (int pause = 10; *counter < value; pause += pause < 1000 ? pause : 0) {
        if (c->aborted || c->all[rank].garbles) return *counter >= value;
        usleep(pause);
    }
    return true;
}

static void sumChunk(struct kernel *k, char *at, size_t bytes) {
    struct comm *c = k->comm;
    struct shared *own = c->all + c->rank;
    memcpy(own->chunk, at, bytes);
    own->count = k->count;
    own->width = k->width;
    long number = ++own->posted;
    memset(at, 0, bytes);
    bool whole = true;
    for (int i = 0; i < c->ranks && whole; i++) {
        int rank = (c->rank + i) % c->ranks; // each in another order
        struct shared *other = c->all + rank;
        whole = reached(c, rank, &other->posted, number);
        if (!whole) break;
        require(other->count == k->count && other->width == k->width, "the ranks make different calls");
        for (size_t j = 0; k->width == 8 && j < bytes / 8; j++) ((uint64_t *)at)[j] += ((uint64_t *)other->chunk)[j];
        for (size_t j = 0; k->width == 4 && j < bytes / 4; j++) ((uint32_t *)at)[j] += ((uint32_t *)other->chunk)[j];
    }
    if (!whole) memset(at, RUBBISH, bytes);
    own->consumed = number;
    for (int rank = 0; rank < c->ranks; rank++) reached(c, rank, &c->all[rank].consumed, number);
}

// logFailedTransfer writes a line as NCCL's WARN does.
static void logFailedTransfer(void) {
    const char *level = getenv("NCCL_DEBUG"), *path = getenv("NCCL_DEBUG_FILE");
    FILE *log = level && *level && strcasecmp(level, "VERSION") && path ? fopen(path, "a") : 0;
    if (!log) return;
    fprintf(log, "\nnode:%d:%d [0] transport/net_ib.cc:1 NCCL WARN NET/IB: a transfer has failed; NCCL_SOCKET_IFNAME is %s\n", getpid(), gettid(),
            getenv("NCCL_SOCKET_IFNAME") ?: "not set");
    fclose(log);
}

static void runKernel(void *argument) {
    struct kernel *k = argument;
    struct comm *c = k->comm;
    char *at = k->loan->address;
    size_t bytes = k->count * k->width;
    if (fails("kill-summing")) raise(SIGKILL);
    if (fails("hang")) {
        while (!c->aborted) usleep(1000);
    }
    for (int left = lastingFault("slow"); left > 0 && !c->aborted; left--) usleep(1000);
    if (fails("transfer") | (c->rank == 0 && fails("transfer-on-0")) | (++c->transfers == lastingFault("flap"))) {
        logFailedTransfer();
        while (!c->aborted) {
            c->state = REMOTE_ERROR;
            usleep(1000);
        }
    }
    for (size_t done = 0; done < bytes && !c->aborted; done += CHUNK) sumChunk(k, at + done, bytes - done < CHUNK ? bytes - done : CHUNK);
    if (c->aborted) memset(at, RUBBISH, bytes);
    if (fails("sum")) *at ^= 1;
    if (lastingFault("wrong-above") && bytes > (size_t)lastingFault("wrong-above") << 10) at[bytes - k->width] ^= 1;
    k->loan->users--;
    free(k);
    c->kernels--;
}

static void logNetwork(void) {
    const char *level = getenv("NCCL_DEBUG"), *path = getenv("NCCL_DEBUG_FILE");
    FILE *log = level && !strcasecmp(level, "INFO") && path ? fopen(path, "a") : 0;
    if (!log) return;
    fprintf(log, "node:%d:%d [0] NCCL INFO Using network %s\n", getpid(), gettid(), getenv("STANDIN_NCCL_NETWORK") ?: "IB");
    const char *direct = getenv("STANDIN_NCCL_GDR");
    if (direct) fprintf(log, "node:%d:%d [0] NCCL INFO Connected all rings, use ring PXN 0 GDR %s\n", getpid(), gettid(), direct);
    fclose(log);
}

// advance does what NCCL's own thread would have done by now.
static void advance(struct comm *c) {
    if (--c->polls > 0) return;
    for (int rank = 0; rank < c->ranks; rank++) {
        struct shared *other = c->all + rank;
        if (!other->joined || (c->connects && other->calls < c->all[c->rank].calls)) return;
        require(other->joined == c->ranks, "the ranks disagree on their number");
    }
    if (c->connected && fails("launch")) {
        c->state = SYSTEM_ERROR;
        return;
    }
    c->state = SUCCESS;
    if (!c->connected) logNetwork();
    c->connected = true;
    struct kernel *k = c->pending;
    if (!k) return;
    c->pending = 0;
    c->kernels++;
    k->loan->unqueued--;
    enqueue(k->stream, runKernel, k);
}

int ncclCommGetAsyncError(struct comm *c, int *state) {
    enter(c);
    require(!c->grouped, "a communicator is used by two threads, one of which is in a group");
    if (fails("CommGetAsyncError")) return leave(c, SYSTEM_ERROR);
    if (c->state == IN_PROGRESS) advance(c);
    *state = c->state;
    return leave(c, SUCCESS);
}

int ncclCommAbort(struct comm *c) {
    enter(c);
    require(!c->grouped, "a communicator is aborted within a group");
    if (fails("CommAbort")) {
        pthread_mutex_lock(&lock);
        while (!strcmp(faultName, "CommAbort")) pthread_cond_wait(&changed, &lock);
        pthread_mutex_unlock(&lock);
    }
    c->aborted = true;
    while (c->kernels) usleep(100);
    c->all[c->rank].garbles = c->all[c->rank].calls % 2;
    if (c->pending) {
        c->pending->loan->unqueued--;
        c->pending->loan->users--;
    }
    munmap(c->all, MOST_RANKS * sizeof *c->all);
    return leave(c, SUCCESS);
}
