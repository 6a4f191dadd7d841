// Streams: queues that know nothing of each other, as the engine makes them. Ordinarily work runs as soon as it is
// enqueued; with METRIX_EMULATOR_ORDER=late it runs only when somebody waits for it, so that a program that forgets to wait
// shows it.
#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <vector>

#include "internal.h"

struct CUstream_st {
    std::deque<std::function<int()>> queue;
};

namespace emulator {

namespace {

std::vector<CUstream> streams = {new CUstream_st}; // the default one first
int error;                                         // of the context

// named returns the stream with a name; null is the default one, and of others that are not there.
CUstream named(CUstream s) {
    if (s == nullptr)
        return streams[0];
    return std::find(streams.begin(), streams.end(), s) != streams.end() ? s : nullptr;
}

int run(CUstream s) {
    while (!s->queue.empty() && error == 0) {
        auto work = std::move(s->queue.front());
        s->queue.pop_front();
        if (int e = work())
            lose(e);
    }
    return error;
}

// settle returns the context's error; bytes written behind a block are one.
int settle() {
    if (error == 0)
        lose(check());
    return error;
}

} // namespace

int lost() { return error; }
void lose(int e) { error = error == 0 ? e : error; }

CUstream newStream() {
    streams.push_back(new CUstream_st);
    return streams.back();
}

int destroyStream(CUstream s) {
    if (s == nullptr || named(s) == nullptr)
        return InvalidHandle;
    int e = run(s);
    streams.erase(std::find(streams.begin(), streams.end(), s));
    delete s;
    return e;
}

void forget() {
    while (streams.size() > 1) {
        delete streams.back();
        streams.pop_back();
    }
    streams[0]->queue.clear();
    error = 0;
}

int enqueue(CUstream stream, std::function<int()> work) {
    CUstream s = named(stream);
    if (s == nullptr || error != 0)
        return s == nullptr ? InvalidHandle : error;
    s->queue.push_back(std::move(work));
    const char *order = getenv("METRIX_EMULATOR_ORDER");
    return order != nullptr && strstr(order, "late") != nullptr ? Success : run(s);
}

int finish(CUstream stream) {
    CUstream s = named(stream);
    if (s == nullptr)
        return InvalidHandle;
    run(s);
    return settle();
}

int drain() {
    for (CUstream s : streams)
        run(s);
    return settle();
}

} // namespace emulator
