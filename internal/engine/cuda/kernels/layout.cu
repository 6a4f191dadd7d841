// Changes of layout between the host's rows (CHW, float32) and the card's (NHWC).

// transposeTile writes the transpose of a 32 x 32 tile of src (rows x cols) to dst (cols x padded), through shared
// memory so that both sides are read and written along rows. What dst has beyond rows becomes zero. Block (32, 8).
template <class D, class S> __device__ void transposeTile(D* dst, const S* src, int rows, int cols, int padded, int row, int col) {
    __shared__ float tile[32][33];
    for (int i = threadIdx.y; i < 32; i += 8)
        if (row + i < padded && col + (int)threadIdx.x < cols)
            tile[i][threadIdx.x] = row + i < rows ? toFloat(src[(i64)(row + i) * cols + col + threadIdx.x]) : 0.0f;
    __syncthreads();
    for (int i = threadIdx.y; i < 32; i += 8)
        if (col + i < cols && row + (int)threadIdx.x < padded) dst[(i64)(col + i) * padded + row + threadIdx.x] = From<D>::of(tile[threadIdx.x][i]);
}

template <class T> __device__ void packBody(T* y, const float* x, int c, int area, int padded) {
    const i64 image = blockIdx.z;
    transposeTile(y + image * padded * area, x + image * c * area, c, area, padded, blockIdx.y * 32, blockIdx.x * 32);
}
BOTH(pack, packBody, (T* y, const float* x, int c, int area, int padded), (y, x, c, area, padded))

template <class T> __device__ void unpackBody(float* y, const T* x, int c, int area) {
    const i64 image = (i64)blockIdx.z * c * area;
    transposeTile(y + image, x + image, area, c, area, blockIdx.x * 32, blockIdx.y * 32);
}
BOTH(unpack, unpackBody, (float* y, const T* x, int c, int area), (y, x, c, area))

template <class T>
__device__ void packPixelsBody(T* y, const unsigned char* x, const unsigned char* mirrored, const Normalisation& norm, int h, int w, int padded, int n) {
    const i64 pixels = (i64)n * h * w;
    for (i64 i = first(); i < pixels; i += stride()) {
        const int col = (int)(i % w);
        const i64 at = mirrored[i / ((i64)h * w)] ? i - col + w - 1 - col : i;
        T* to = y + i * padded;
#pragma unroll
        for (int k = 0; k < 3; k++) {
            const float level = __fmul_rn((float)x[3 * at + k], 1.0f / 255.0f);
            to[k] = From<T>::of(__fmul_rn(__fadd_rn(level, -norm.mean[k]), norm.scale[k]));
        }
        for (int k = 3; k < padded; k++) to[k] = From<T>::of(0.0f);
    }
}
BOTH(pack_pixels, packPixelsBody, (T* y, const unsigned char* x, const unsigned char* mirrored, Normalisation norm, int h, int w, int padded, int n),
     (y, x, mirrored, norm, h, w, padded, n))

template <class T> __device__ void weightsBody(T* dst, const float* src, int k, int c, int taps, int padded) {
    const i64 n = (i64)k * taps * padded;
    for (i64 i = first(); i < n; i += stride()) {
        const i64 pair = i / padded, channel = i - pair * padded, out = pair / taps, tap = pair - out * taps;
        dst[i] = From<T>::of(channel < c ? src[(out * c + channel) * taps + tap] : 0.0f);
    }
}
BOTH(weights, weightsBody, (T* dst, const float* src, int k, int c, int taps, int padded), (dst, src, k, c, taps, padded))

template <class T> __device__ void weightsGradientBody(float* dst, const T* src, int k, int c, int taps, int padded) {
    const i64 n = (i64)k * c * taps;
    for (i64 i = first(); i < n; i += stride()) {
        const i64 pair = i / taps, tap = i - pair * taps, out = pair / c, channel = pair - out * c;
        dst[i] += toFloat(src[(out * taps + tap) * padded + channel]);
    }
}
BOTH(weights_gradient, weightsGradientBody, (float* dst, const T* src, int k, int c, int taps, int padded), (dst, src, k, c, taps, padded))
