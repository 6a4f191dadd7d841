/* The part of Winograd's convolutions that knows activations, of type T; included once for each type by
 * kernels.c. */

#define LOAD NAME(load)
#define STORE NAME(store)

/* prefetch_lines prefetches STEP pixels of a block in each of some lines. */
static inline __attribute__((always_inline)) void NAME(prefetch_lines)(const T *x, int64_t width, int lines) {
#ifndef __AVX2__
    lines = 0; /* The gain was measured only on x86. */
#endif
#pragma GCC unroll 6
    for (int i = 0; i < lines; i++)
#pragma GCC unroll 4
        for (int j = 0; j < STEP * BLOCK; j += 64 / sizeof(T)) __builtin_prefetch(x + i * width * BLOCK + j, 0, 2);
}

/* block_points is points_of for one block. inside says that the image has all its pixels. */
static inline __attribute__((always_inline)) void NAME(block_points)(transform *one, int side, points to, const T *from,
        int64_t height, int64_t width, int64_t top, int64_t left, bool inside) {
    V line[SIDE], half[SIDE * SIDE], whole[SIDE];
#pragma GCC unroll 6
    for (int i = 0; i < side; i++) {
        const int64_t y = top + i;
        const T *first = from + (y * width + left) * BLOCK;
#pragma GCC unroll 6
        for (int j = 0; j < side; j++)
            line[j] = inside || (y >= 0 && y < height && left + j >= 0 && left + j < width) ? LOAD(first + j * BLOCK) : (V){0};
        one(half + i * SIDE, 1, line, 1, true, inside);
    }
#pragma GCC unroll 6
    for (int x = 0; x < SIDE; x++) {
        one(whole, 1, half + x, SIDE, false, inside);
#pragma GCC unroll 6
        for (int y = 0; y < SIDE; y++) store_f32(to.at + (y * SIDE + x) * to.point, whole[y]);
    }
}

/* points_of brings side x side pixels of every block of an image, from (top, left) on, to their points; there
 * are zeros around an image. It prefetches the pixels from upcoming on. */
static inline __attribute__((always_inline)) void NAME(points_of)(transform *one, int side, points to, const T *from, int64_t blocks,
        int64_t height, int64_t width, int64_t top, int64_t left, const T *upcoming) {
    const bool inside = top >= 0 && left >= 0 && top + side <= height && left + side <= width;
    for (int64_t b = 0; b < blocks; b++, from += height * width * BLOCK, to.at += to.block) {
        NAME(prefetch_lines)(upcoming + b * height * width * BLOCK, width, side);
        if (inside) NAME(block_points)(one, side, to, from, height, width, top, left, true);
        else NAME(block_points)(one, side, to, from, height, width, top, left, false);
    }
}

/* from_input brings a tile, counted over all rows, of the inputs to its points. */
static void NAME(from_input)(points to, const T *x, const convolution *c, int64_t tile) {
    const int64_t row = tile / c->tiles, at = tile % c->tiles;
    const int64_t new_pixels = (TAPS - 1 - c->pad - c->pad * c->width) * BLOCK; /* A tile shares its first columns with the one before. */
    const T *upcoming = x + upcoming_corner(c, tile, c->in, c->height, c->width) + new_pixels;
    NAME(points_of)(input_points, SIDE, to, x + row * c->in * c->height * c->width * BLOCK, c->in, c->height, c->width,
            at / c->across * STEP - c->pad, at % c->across * STEP - c->pad, upcoming);
}

/* from_output does it for gradients by the outputs. */
static void NAME(from_output)(points to, const T *dy, const convolution *c, int64_t tile) {
    const int64_t row = tile / c->tiles, at = tile % c->tiles;
    const T *upcoming = dy + upcoming_corner(c, tile, c->out, c->out_height, c->out_width);
    NAME(points_of)(output_points, STEP, to, dy + row * c->out * c->out_height * c->out_width * BLOCK, c->out, c->out_height,
            c->out_width, at / c->across * STEP, at % c->across * STEP, upcoming);
}

/* to_output makes a tile of the outputs from its points. bias has n floats. */
static void NAME(to_output)(T *y, points from, const float *bias, int64_t n, int relu, const convolution *c, int64_t tile) {
    const int64_t row = tile / c->tiles, top = tile % c->tiles / c->across * STEP, left = tile % c->across * STEP;
    const int64_t area = c->out_height * c->out_width;
    const int64_t high = c->out_height - top < STEP ? c->out_height - top : STEP;
    const int64_t wide = c->out_width - left < STEP ? c->out_width - left : STEP;
    const T *upcoming = y + upcoming_corner(c, tile, c->out, c->out_height, c->out_width);
    y += (row * c->out * area + top * c->out_width + left) * BLOCK;
    for (int64_t b = 0; b < c->out; b++, y += area * BLOCK, from.at += from.block) {
        NAME(prefetch_lines)(upcoming + b * area * BLOCK, c->out_width, STEP);
        V column[SIDE], half[STEP * SIDE], out[STEP * STEP];
        const V shift = bias ? some(bias, b * BLOCK, n) : (V){0};
#pragma GCC unroll 6
        for (int i = 0; i < SIDE; i++) {
#pragma GCC unroll 6
            for (int j = 0; j < SIDE; j++) column[j] = load_f32(from.at + (j * SIDE + i) * from.point);
            outputs_of(half + i, SIDE, column, 1);
        }
#pragma GCC unroll 4
        for (int i = 0; i < STEP; i++) outputs_of(out + i * STEP, 1, half + i * SIDE, 1);
#pragma GCC unroll 16
        for (int i = 0; i < STEP * STEP; i++) {
            const V v = out[i] + shift;
            if (i / STEP < high && i % STEP < wide)
                STORE(y + (i / STEP * c->out_width + i % STEP) * BLOCK, relu ? positive(v) : v);
        }
    }
}

/* winograd: y p[3] = x p[0] convolved with the kernels whose points are p[1], plus the bias p[2], if
 * given; p[4] is scratch. n = rows, in, height, width, out, pad, ReLU. */
static void NAME(winograd)(void *const *p, const int64_t *n) {
    const convolution c = convolution_of(n);
    const int64_t total = c.rows * c.tiles, size = together(&c), panel = c.in * BLOCK * BLOCK;
    const points v = side_by_side(p[4], c.in, size), m = side_by_side(v.at + POINTS * v.point, c.out, size);
    for (int64_t t = 0; t < total; t += size) {
        const int64_t count = total - t < size ? total - t : size, groups = (count + GROUP - 1) / GROUP;
        for (int64_t i = 0; i < count; i++)
            NAME(from_input)((points){v.at + i * BLOCK, v.point, v.block}, p[0], &c, t + i);
        for (int64_t f = 0; f < POINTS; f++)
            for (int64_t b = 0; b < c.out; b += 2)
                for (int64_t g = 0; g < groups; g++) {
                    const int64_t lo = count * g / groups, hi = count * (g + 1) / groups;
                    products(m.at + f * m.point + b * m.block + lo * BLOCK, m.block, v.at + f * v.point + lo * BLOCK, v.block,
                            c.in, (const float *)p[1] + (b * POINTS + f) * panel, POINTS * panel, hi - lo, b + 1 < c.out);
                }
        for (int64_t i = 0; i < count; i++)
            NAME(to_output)(p[3], (points){m.at + i * BLOCK, m.point, m.block}, p[2], n[4], n[6], &c, t + i);
    }
}

/* bias_gradient sums dy over rows and pixels. */
static void NAME(bias_gradient)(float *db, const T *dy, const convolution *c) {
    const int64_t area = c->out_height * c->out_width;
    for (int64_t b = 0; b < c->out; b++) {
        V sum = {0};
        for (int64_t r = 0; r < c->rows; r++) {
            V part = {0};
            for (int64_t i = 0; i < area; i++) part += LOAD(dy + ((r * c->out + b) * area + i) * BLOCK);
            sum += part;
        }
        put(db + b * BLOCK, sum);
    }
}

/* winograd_weights: the gradient by the kernels p[1], [out block][in block][tap][BLOCK in][BLOCK out], and by the
 * bias p[2], whole blocks, if given, from x p[0] and dy p[3]; p[4] is scratch. n as above. */
static void NAME(winograd_weights)(void *const *p, const int64_t *n) {
    const convolution c = convolution_of(n);
    const int64_t total = c.rows * c.tiles, size = together(&c), square = BLOCK * BLOCK;
    const points v = one_by_one(p[4], size), d = one_by_one(v.at + c.in * v.block, size);
    float *sums = d.at + c.out * d.block;
    for (int64_t t = 0; t < total; t += size) {
        const int64_t count = total - t < size ? total - t : size;
        for (int64_t i = 0; i < count; i++) {
            NAME(from_input)((points){v.at + i * BLOCK, v.point, v.block}, p[0], &c, t + i);
            NAME(from_output)((points){d.at + i * BLOCK, d.point, d.block}, p[3], &c, t + i);
        }
        for (int64_t o = 0; o < c.out; o += 2)
            for (int64_t i = 0; i < c.in; i++) {
                const int64_t blocks = o + 1 < c.out ? 2 : 1, apart = (size < total ? c.in : 1) * POINTS * square;
                float *u = sums + (size < total ? (o * c.in + i) * POINTS * square : 0);
                for (int64_t f = 0; f < POINTS; f++) {
                    const float *x = v.at + i * v.block + f * v.point, *dy = d.at + o * d.block + f * d.point;
                    if (blocks == 2) outer_pair(u + f * square, apart, x, dy, d.block, count, t == 0);
                    else outer(u + f * square, x, dy, count, t == 0);
                }
                for (int64_t b = 0; b < blocks && t + count == total; b++)
                    to_kernel((float *)p[1] + ((o + b) * c.in + i) * TAPS * TAPS * square, u + b * apart);
            }
    }
    if (p[2]) NAME(bias_gradient)(p[2], p[3], &c);
}

#undef LOAD
#undef STORE
