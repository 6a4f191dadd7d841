/* Convolutions of each channel by itself, over activations of type T; included once for each type by kernels.c.
 * Weights are a table [channel block][1 + taps][BLOCK] of floats, in which a bias comes before the taps of a window. */

#define LOAD NAME(load)
#define STORE NAME(store)

/* framed copies a block of a picture to scratch, with pad zeros around it. */
static void NAME(framed)(float *to, const T *x, int64_t height, int64_t width, int64_t pad) {
    const int64_t wide = width + 2 * pad;
    memset(to, 0, (height + 2 * pad) * wide * BLOCK * sizeof(float));
    for (int64_t y = 0; y < height; y++)
        for (int64_t i = 0; i < width; i++, x += BLOCK) store_f32(to + ((y + pad) * wide + pad + i) * BLOCK, LOAD(x));
}

/* along computes count pixels side by side. */
static inline __attribute__((always_inline)) void NAME(along)(T *y, const float *x, int64_t wide, const float *taps, int64_t kernel,
        const int count) {
    V sum[AT_ONCE];
#pragma GCC unroll 8
    for (int i = 0; i < count; i++) sum[i] = get(taps);
    for (int64_t ky = 0; ky < kernel; ky++, x += wide * BLOCK)
        for (int64_t kx = 0; kx < kernel; kx++) {
            const V g = get(taps += BLOCK);
#pragma GCC unroll 8
            for (int i = 0; i < count; i++) sum[i] += g * load_f32(x + (kx + i) * BLOCK);
        }
#pragma GCC unroll 8
    for (int i = 0; i < count; i++) STORE(y + i * BLOCK, sum[i]);
}

/* depthwise: y p[0] from x p[1] with the table p[2]; p[3] is scratch for a framed block. n = rows, blocks, H, W, side of a
 * window. The way back to the input is the same, with windows turned and without biases. */
static void NAME(depthwise)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    float *frame = p[3];
    const int64_t height = n[2], width = n[3], kernel = n[4], wide = width + kernel - 1, parts = (width + AT_ONCE - 1) / AT_ONCE;
    for (int64_t b = 0; b < n[0] * n[1]; b++, x += height * width * BLOCK) {
        const float *taps = (const float *)p[2] + b % n[1] * (1 + kernel * kernel) * BLOCK;
        NAME(framed)(frame, x, height, width, kernel / 2);
        for (int64_t line = 0; line < height; line++)
            for (int64_t i = 0; i < parts; i++) {
                const int64_t lo = width * i / parts, count = width * (i + 1) / parts - lo;
                const float *from = frame + (line * wide + lo) * BLOCK;
#define ALONG(n) case n: NAME(along)(y, from, wide, taps, kernel, n < AT_ONCE ? n : AT_ONCE); break;
                switch (count) { ALONG(1) ALONG(2) ALONG(3) ALONG(4) ALONG(5) ALONG(6) ALONG(7) ALONG(8) }
#undef ALONG
                y += count * BLOCK;
            }
    }
}

/* depthwise_weights: the gradient by the table p[0] from dy p[1] and x p[2], of the block n[5]; p[3] is scratch. Sums run over
 * the pixels of a line, and those over lines and rows. n = rows, blocks, H, W, side of a window, ... */
static void NAME(depthwise_weights)(void *const *p, const int64_t *n) {
    float *sum = (float *)p[0] + n[5] * (1 + n[4] * n[4]) * BLOCK, *frame = p[3];
    const int64_t height = n[2], width = n[3], kernel = n[4], wide = width + kernel - 1, size = height * width * BLOCK;
    memset(sum, 0, (1 + kernel * kernel) * BLOCK * sizeof(float));
    for (int64_t r = 0; r < n[0]; r++) {
        const T *dy = (const T *)p[1] + (r * n[1] + n[5]) * size;
        NAME(framed)(frame, (const T *)p[2] + (r * n[1] + n[5]) * size, height, width, kernel / 2);
        for (int64_t line = 0; line < height; line++, dy += width * BLOCK) {
            V bias = {0};
            for (int64_t i = 0; i < width; i++) bias += LOAD(dy + i * BLOCK);
            put(sum, get(sum) + bias);
            for (int64_t ky = 0; ky < kernel; ky++)
                for (int64_t kx = 0; kx < kernel; kx += 7) { /* the usual side of a window */
                    const float *x = frame + ((line + ky) * wide + kx) * BLOCK;
                    float *to = sum + (1 + ky * kernel + kx) * BLOCK;
                    V s[7] = {0};
                    if (kx + 7 <= kernel)
                        for (int64_t i = 0; i < width; i++) {
                            const V d = LOAD(dy + i * BLOCK);
#pragma GCC unroll 7
                            for (int k = 0; k < 7; k++) s[k] += d * load_f32(x + (i + k) * BLOCK);
                        }
                    else
                        for (int64_t i = 0; i < width; i++)
                            for (int k = 0; kx + k < kernel; k++) s[k] += LOAD(dy + i * BLOCK) * load_f32(x + (i + k) * BLOCK);
                    for (int k = 0; k < 7 && kx + k < kernel; k++) put(to + k * BLOCK, get(to + k * BLOCK) + s[k]);
                }
        }
    }
}

#undef LOAD
#undef STORE
