// Elementwise kernels: 16 bytes a thread, the last few elements one by one.

// map1 calls f on every element of src, map2 on those of two, and stores to dst.
template <class T, class F> __device__ __forceinline__ void map1(T* dst, const T* src, i64 n, F f) {
    constexpr int V = Width<T>::value;
    for (i64 i = first(); i < n / V; i += stride()) {
        float x[V];
        load(x, src + i * V);
#pragma unroll
        for (int k = 0; k < V; k++) x[k] = f(x[k]);
        store(dst + i * V, x);
    }
    for (i64 i = n / V * V + first(); i < n; i += stride()) dst[i] = From<T>::of(f(toFloat(src[i])));
}

template <class T, class F> __device__ __forceinline__ void map2(T* dst, const T* a, const T* b, i64 n, F f) {
    constexpr int V = Width<T>::value;
    for (i64 i = first(); i < n / V; i += stride()) {
        float x[V], y[V];
        load(x, a + i * V);
        load(y, b + i * V);
#pragma unroll
        for (int k = 0; k < V; k++) x[k] = f(x[k], y[k]);
        store(dst + i * V, x);
    }
    for (i64 i = n / V * V + first(); i < n; i += stride()) dst[i] = From<T>::of(f(toFloat(a[i]), toFloat(b[i])));
}

template <class T> __device__ void addBody(T* dst, const T* a, const T* b, i64 n) {
    map2(dst, a, b, n, [](float x, float y) { return x + y; });
}
BOTH(add, addBody, (T* dst, const T* a, const T* b, i64 n), (dst, a, b, n))

template <class T> __device__ void reluBody(T* dst, const T* src, i64 n) {
    map1(dst, src, n, [](float x) { return rectify(x); });
}
BOTH(relu, reluBody, (T* dst, const T* src, i64 n), (dst, src, n))

template <class T> __device__ void reluBackwardBody(T* dx, const T* dy, const T* y, i64 n) {
    map2(dx, dy, y, n, [](float d, float out) { return out > 0 ? d : 0.0f; });
}
BOTH(relu_backward, reluBackwardBody, (T* dx, const T* dy, const T* y, i64 n), (dx, dy, y, n))
