/*
 * Kernels for activations of type T with channels last, [row][pixel][channel], whose channels are whole blocks. One named
 * x_last takes the arguments of x. Included once for each type by kernels.c.
 */

#define LOAD NAME(load)
#define STORE NAME(store)
#define NARROW NAME(narrow)

/* Pixels that are read side by side, each from front to back, as processors expect. */
enum { NAME(ABREAST) = 16 };

static inline int64_t NAME(abreast)(int64_t first, int64_t pixels) {
    return pixels - first < NAME(ABREAST) ? pixels : first + NAME(ABREAST);
}

/* reorder: p[0] from p[1], with channels last if n[3] and otherwise in blocks. n = rows, blocks, P, ... */
static void NAME(reorder)(void *const *p, const int64_t *n) {
    T *to = p[0];
    const T *from = p[1];
    const int64_t blocks = n[1], pixels = n[2], size = blocks * pixels * BLOCK;
    for (int64_t r = 0; r < n[0]; r++, to += size, from += size)
        for (int64_t first = 0; first < pixels; first += NAME(ABREAST))
            for (int64_t k = 0; k < blocks; k++)
                for (int64_t i = first; i < NAME(abreast)(first, pixels); i++) {
                    const int64_t last = (i * blocks + k) * BLOCK, blocked = (k * pixels + i) * BLOCK;
                    memcpy(to + (n[3] ? last : blocked), from + (n[3] ? blocked : last), BLOCK * sizeof(T));
                }
}

/* patches_last takes any number of channels. Patches of side 1 are the pixels of the image. */
static void NAME(patches_last)(void *const *p, const int64_t *n) {
    T *dst = p[0];
    const float *src = p[1];
    const int64_t planes = n[1], height = n[2], width = n[3], side = n[4];
    for (int64_t r = 0; r < n[0]; r++, src += planes * height * width)
        for (int64_t top = 0; top + side <= height; top += side)
            for (int64_t left = 0; left + side <= width; left += side)
                for (int64_t plane = 0; plane < planes; plane++)
                    for (int64_t y = top; y < top + side; y++)
                        for (int64_t x = left; x < left + side; x++) *dst++ = NARROW(src[(plane * height + y) * width + x]);
}

/* moments adds to sums, channel by channel, the pixels of a row x, or their squared distances from mean if that is given. */
static inline void NAME(moments)(float *sums, const T *x, const float *mean, int64_t channels, int64_t pixels) {
    memset(sums, 0, channels * sizeof(float));
    for (int64_t first = 0; first < pixels; first += NAME(ABREAST))
        for (int64_t c = 0; c < channels; c += BLOCK) {
            const V m = mean ? get(mean + c) : (V){0};
            V sum = {0};
            for (int64_t i = first; i < NAME(abreast)(first, pixels); i++) {
                const V d = LOAD(x + i * channels + c) - m;
                sum += mean ? d * d : d;
            }
            put(sums + c, get(sums + c) + sum);
        }
}

/* stats_last also takes the number of blocks, n[2]. */
static void NAME(stats_last)(void *const *p, const int64_t *n) {
    const T *x = p[0];
    float *mean = p[1], *m2 = p[2];
    const int64_t pixels = n[1], channels = n[2] * BLOCK;
    for (int64_t r = 0; r < n[0] / n[2]; r++, x += pixels * channels, mean += channels, m2 += channels) {
        NAME(moments)(mean, x, NULL, channels, pixels);
        for (int64_t c = 0; c < channels; c++) mean[c] /= (float)pixels;
        NAME(moments)(m2, x, mean, channels, pixels);
    }
}

static void NAME(affine_last)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1], *other = p[2];
    const int64_t rows = n[0], channels = n[1] * BLOCK, pixels = n[2], relu = n[4];
    for (int64_t r = 0, at = 0; r < rows; r++) {
        const float *a = (const float *)p[3] + r * n[3], *b = (const float *)p[4] + r * n[3];
        for (int64_t i = 0; i < pixels; i++)
            for (int64_t c = 0; c < channels; c += BLOCK, at += BLOCK) {
                V v = LOAD(x + at) * get(a + c) + get(b + c);
                if (other) v += LOAD(other + at);
                STORE(y + at, relu ? positive(v) : v);
            }
    }
}

static void NAME(reduce_last)(void *const *p, const int64_t *n) {
    T *d = p[0];
    const T *g0 = p[1], *g1 = p[2], *x = p[3], *y = p[4];
    float *s1 = p[8], *s2 = p[9];
    const int64_t channels = n[1] * BLOCK, pixels = n[2], mask = n[4];
    memset(s1, 0, n[0] * channels * sizeof(float));
    memset(s2, 0, n[0] * channels * sizeof(float));
    for (int64_t r = 0; r < n[0]; r++, s1 += channels, s2 += channels)
        for (int64_t first = 0; first < pixels; first += NAME(ABREAST))
            for (int64_t c = 0; c < channels; c += BLOCK) {
                const int64_t j = r * n[3] + c;
                const V a = get((const float *)p[5] + j), b = get((const float *)p[6] + j), mean = get((const float *)p[7] + j);
                V t1 = {0}, t2 = {0};
                for (int64_t i = first; i < NAME(abreast)(first, pixels); i++) {
                    const int64_t at = (r * pixels + i) * channels + c;
                    const V v = LOAD(x + at);
                    V g = LOAD(g0 + at);
                    if (g1) g += LOAD(g1 + at);
                    if (mask == NAME(BY_INPUT)) g = select(v * a + b > 0, g);
                    if (mask == NAME(BY_OUTPUT)) g = select(LOAD(y + at) > 0, g);
                    if (d) STORE(d + at, g);
                    t1 += g;
                    t2 += g * (v - mean);
                }
                put(s1 + c, get(s1 + c) + t1);
                put(s2 + c, get(s2 + c) + t2);
            }
}

static void NAME(slope_last)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *g = p[1], *x = p[2];
    const float *a = p[3], *b = p[4], *mean = p[5], *shift = p[6];
    const int64_t rows = n[0], channels = n[1] * BLOCK, pixels = n[2], stride = n[3];
    for (int64_t r = 0, at = 0; r < rows; r++)
        for (int64_t i = 0; i < pixels; i++)
            for (int64_t j = r * stride; j < r * stride + channels; j += BLOCK, at += BLOCK) {
                V v = LOAD(g + at) * get(a + j);
                if (x) v += (LOAD(x + at) - get(mean + j)) * get(b + j) + get(shift + j);
                STORE(dx + at, v);
            }
}

/* layernorm_last notes the mean and the inverse deviation of a pixel side by side. */
static void NAME(layernorm_last)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    const float *w = p[2], *b = p[3];
    float *notes = p[4];
    const int64_t channels = n[1];
    for (int64_t i = 0; i < n[0] * n[2]; i++, x += channels, y += channels, notes += 2) {
        V sum = {0}, squares = {0};
        for (int64_t c = 0; c < channels; c += BLOCK) sum += LOAD(x + c);
        const float mean = sum_of(sum)[0] / (float)channels;
        for (int64_t c = 0; c < channels; c += BLOCK) {
            const V d = LOAD(x + c) - mean;
            squares += d * d;
        }
        const float inverse = 1 / sqrtf(sum_of(squares)[0] / (float)channels + *(const float *)p[5]);
        for (int64_t c = 0; c < channels; c += BLOCK) STORE(y + c, (LOAD(x + c) - mean) * inverse * get(w + c) + get(b + c));
        notes[0] = mean;
        notes[1] = inverse;
    }
}

static void NAME(layernorm_back_last)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1], *other = p[2], *x = p[3];
    const float *w = p[4], *notes = p[5];
    float *dw = p[6], *db = p[7];
    const int64_t channels = n[1];
    memset(dw, 0, n[0] * channels * sizeof(float));
    memset(db, 0, n[0] * channels * sizeof(float));
    for (int64_t r = 0, at = 0; r < n[0]; r++, dw += channels, db += channels)
        for (int64_t i = 0; i < n[2]; i++, at += channels, notes += 2) {
            const float mean = notes[0], inverse = notes[1];
            V v = {0}, u = {0};
            for (int64_t c = 0; c < channels; c += BLOCK) {
                const V d = LOAD(dy + at + c), xhat = (LOAD(x + at + c) - mean) * inverse, weighted = d * get(w + c);
                v += weighted;
                u += weighted * xhat;
                put(dw + c, get(dw + c) + d * xhat);
                put(db + c, get(db + c) + d);
            }
            const V m1 = sum_of(v) / (float)channels, m2 = sum_of(u) / (float)channels;
            for (int64_t c = 0; c < channels; c += BLOCK) {
                const V xhat = (LOAD(x + at + c) - mean) * inverse;
                V d = (LOAD(dy + at + c) * get(w + c) - m1 - xhat * m2) * inverse;
                if (other) d += LOAD(other + at + c);
                STORE(dx + at + c, d);
            }
        }
}

/* gather_last copies the channels of a head to scratch. x is its first channel, and tokens are so many values apart. */
static void NAME(gather_last)(float *to, const T *x, const head *h, int64_t apart) {
    for (int64_t i = 0; i < h->padded; i++)
        for (int64_t k = 0; k < h->blocks; k++)
            store_f32(to + (k * h->padded + i) * BLOCK, i < h->tokens ? LOAD(x + i * apart + k * BLOCK) : (V){0});
}

/* scatter_last is the way back. */
static void NAME(scatter_last)(T *x, const float *from, const head *h, int64_t apart) {
    for (int64_t i = 0; i < h->tokens; i++)
        for (int64_t k = 0; k < h->blocks; k++) STORE(x + i * apart + k * BLOCK, load_f32(from + (k * h->padded + i) * BLOCK));
}

/* gather_head_last copies the queries, keys and values of a head. */
static void NAME(gather_head_last)(const head *h, const T *x, int64_t width) {
    NAME(gather_last)(h->q, x, h, 3 * width);
    NAME(gather_last)(h->k, x + width, h, 3 * width);
    NAME(gather_last)(h->v, x + 2 * width, h, 3 * width);
}

/* attention_last needs heads whose channels are whole blocks. */
static void NAME(attention_last)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    const int64_t width = n[1], channels = width / n[3];
    const head h = asking(head_in(p[6], channels, n[2]), n[4]);
    for (int64_t r = 0; r < n[0]; r++, y += width * n[2], x += 3 * width * n[2])
        for (int64_t c = n[5] * channels; c < n[6] * channels; c += channels) {
            NAME(gather_head_last)(&h, x + c, width);
            attention_of(&h);
            NAME(scatter_last)(y + c, h.o, &h, width);
        }
}

static void NAME(attention_back_last)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1], *x = p[5];
    const int64_t width = n[1], channels = width / n[3];
    const head h = asking(head_in(p[6], channels, n[2]), n[4]);
    for (int64_t r = 0; r < n[0]; r++, dy += width * n[2], x += 3 * width * n[2], dx += 3 * width * n[2])
        for (int64_t c = 0; c < width; c += channels) {
            NAME(gather_head_last)(&h, x + c, width);
            NAME(gather_last)(h.o, dy + c, &h, width);
            attention_back_of(&h);
            NAME(scatter_last)(dx + c, h.dq, &h, 3 * width);
            NAME(scatter_last)(dx + width + c, h.dk, &h, 3 * width);
            NAME(scatter_last)(dx + 2 * width + c, h.dv, &h, 3 * width);
        }
}

#undef LOAD
#undef STORE
#undef NARROW
