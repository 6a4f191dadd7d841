/*
 * Convolutions of any shape, one product after the other, for those for which oneDNN has nothing but its
 * reference, a loop that takes 10 to 100 times as long: on processors without AVX-512, gradients by the weights
 * of windows over pictures that are one or two pixels wide, and without AVX2 most gradients. Included once for
 * each type of activations by kernels.c.
 *
 * Every output is summed by itself, in an order that does not depend on the others.
 */

#define LOAD NAME(load)
#define STORE NAME(store)
#define WIDEN NAME(widen)

/* direct: y p[3] from x p[0], the weights p[1] as direct_pack makes them and the bias p[2], if given; or x from y
 * for BACKWARD_DATA. n is a geometry. */
static void NAME(direct)(void *const *p, const int64_t *n) {
    static const T nothing[BLOCK] = {0};
    const geometry *g = (const geometry *)n;
    const int back = g->direction == BACKWARD_DATA;
    const int64_t height = back ? g->out_height : g->height, width = back ? g->out_width : g->width;
    const int64_t to_height = back ? g->height : g->out_height, to_width = back ? g->width : g->out_width;
    const int64_t side = side_of(g), groups = groups_of(g), blocks = blocks_of(g), outs = back ? g->in : g->out;
    /* Pixels of x that a stride apart see the same taps. */
    const int64_t apart = back ? g->stride : 1;
    for (int64_t phase = 0; phase < apart * apart; phase++) {
        const int64_t top = phase / apart, left = phase % apart;
        const int64_t high = (to_height - top + apart - 1) / apart, wide = (to_width - left + apart - 1) / apart;
        for (int64_t first = 0; first < g->rows * high * wide; first += AT_ONCE)
            for (int64_t b = 0; b < blocks; b++) {
                const float *w = (const float *)p[1] + b * g->kernel_height * g->kernel_width * groups * side * BLOCK;
                V sums[AT_ONCE];
                for (int t = 0; t < AT_ONCE; t++) sums[t] = p[2] ? some(p[2], b * BLOCK, outs) : (V){0};
                for (int64_t tap = 0; tap < g->kernel_height * g->kernel_width; tap++) {
                    const T *from[AT_ONCE];
                    int64_t next[AT_ONCE], seen = 0;
                    for (int t = 0; t < AT_ONCE; t++) {
                        const int64_t at = first + t, row = at / (high * wide);
                        int64_t y = top + at / wide % high * apart, x = left + at % wide * apart;
                        from[t] = nothing, next[t] = 0;
                        if (row >= g->rows) continue;
                        if (back) {
                            y += g->pad - tap / g->kernel_width, x += g->pad - tap % g->kernel_width;
                            if (y % g->stride || x % g->stride) continue;
                            y /= g->stride, x /= g->stride;
                        } else {
                            y = y * g->stride + tap / g->kernel_width - g->pad;
                            x = x * g->stride + tap % g->kernel_width - g->pad;
                        }
                        if (y < 0 || y >= height || x < 0 || x >= width) continue;
                        from[t] = (const T *)p[0] + (row * groups * height * width + y * width + x) * side;
                        next[t] = height * width * side, seen = 1;
                    }
                    if (!seen) {
                        w += groups * side * BLOCK;
                        continue;
                    }
                    for (int64_t c = 0; c < groups; c++) {
                        for (int64_t i = 0; i < side; i++, w += BLOCK) {
                            const V k = load_f32(w);
#pragma GCC unroll 8
                            for (int t = 0; t < AT_ONCE; t++) sums[t] += WIDEN(from[t][i]) * k;
                        }
#pragma GCC unroll 8
                        for (int t = 0; t < AT_ONCE; t++) from[t] += next[t];
                    }
                }
                for (int64_t t = 0; t < AT_ONCE && first + t < g->rows * high * wide; t++) {
                    const int64_t at = first + t, row = at / (high * wide);
                    const int64_t y = top + at / wide % high * apart, x = left + at % wide * apart;
                    STORE((T *)p[3] + ((row * blocks + b) * to_height * to_width + y * to_width + x) * BLOCK,
                            g->relu ? positive(sums[t]) : sums[t]);
                }
            }
    }
}

/* tap_gradient is what one tap of side channels x and a block of channels dy has as its gradient. */
static inline __attribute__((always_inline)) void NAME(tap_gradient)(float *to, const T *x, const T *dy, int side,
        const geometry *g, int64_t ky, int64_t kx, int64_t x_row, int64_t y_row) {
    V sums[BLOCK];
    int64_t count = 0, written = 0;
    for (int i = 0; i < side; i++) sums[i] = (V){0};
    for (int64_t r = 0; r < g->rows; r++, x += x_row, dy += y_row) {
        for (int64_t oy = 0; oy < g->out_height; oy++) {
            const int64_t y = oy * g->stride + ky - g->pad;
            if (y < 0 || y >= g->height) continue;
            for (int64_t ox = 0; ox < g->out_width; ox++) {
                const int64_t at = ox * g->stride + kx - g->pad;
                if (at < 0 || at >= g->width) continue;
                const V d = LOAD(dy + (oy * g->out_width + ox) * BLOCK);
                const T *one = x + (y * g->width + at) * side;
#pragma GCC unroll 16
                for (int i = 0; i < side; i++) sums[i] += WIDEN(one[i]) * d;
            }
        }
        count += g->out_height * g->out_width;
        if (count < SEGMENT && r + 1 < g->rows) continue; /* short sums keep rounding small */
        for (int i = 0; i < side; i++) {
            store_f32(to + i * BLOCK, written ? load_f32(to + i * BLOCK) + sums[i] : sums[i]);
            sums[i] = (V){0};
        }
        count = 0, written = 1;
    }
}

/* direct_weights: the gradient by the weights p[1] and by the bias p[2], whole blocks, if given, from x p[0] and
 * dy p[3], in the layout that unpack knows. n is a geometry. */
static void NAME(direct_weights)(void *const *p, const int64_t *n) {
    const geometry *g = (const geometry *)n;
    const int64_t side = side_of(g), groups = groups_of(g), blocks = blocks_of(g), taps = g->kernel_height * g->kernel_width;
    const int64_t x_size = g->height * g->width * side, y_size = g->out_height * g->out_width * BLOCK;
    for (int64_t b = 0; b < blocks; b++)
        for (int64_t c = 0; c < groups; c++)
            for (int64_t tap = 0; tap < taps; tap++) {
                float *to = (float *)p[1] + (side == 1 ? (b * taps + tap) * groups + c : (b * groups + c) * taps + tap) * side * BLOCK;
                const T *x = (const T *)p[0] + c * x_size, *dy = (const T *)p[3] + b * y_size;
                const int64_t ky = tap / g->kernel_width, kx = tap % g->kernel_width;
                if (side == 1) NAME(tap_gradient)(to, x, dy, 1, g, ky, kx, groups * x_size, blocks * y_size);
                else NAME(tap_gradient)(to, x, dy, BLOCK, g, ky, kx, groups * x_size, blocks * y_size);
            }
    const convolution c = {.rows = g->rows, .out = blocks, .out_height = g->out_height, .out_width = g->out_width};
    if (p[2]) NAME(bias_gradient)(p[2], p[3], &c);
}

#undef LOAD
#undef STORE
#undef WIDEN
