/*
 * What vision transformers need beside convolutions and that does not know the type of activations.
 * Included once by kernels.c. A picture's pixels are tokens here, [channel block][token][BLOCK].
 */

/* In every lane, what f makes of all lanes. */
#define EVERYWHERE(name, f) \
    static inline V name(V v) { \
        _Pragma("GCC unroll 4") for (int h = BLOCK / 2; h > 0; h /= 2) { \
            I other; \
            for (int l = 0; l < BLOCK; l++) other[l] = l ^ h; \
            const V w = __builtin_shuffle(v, other); \
            v = f; \
        } \
        return v; \
    }
EVERYWHERE(sum_of, v + w)
EVERYWHERE(largest_of, larger(v, w))

/* sums returns in lane l the sum of the lanes of v[l]. */
static __attribute__((noinline)) V sums(V v[BLOCK]) {
    turn(v);
    V sum = v[0];
#pragma GCC unroll 16
    for (int i = 1; i < BLOCK; i++) sum += v[i];
    return sum;
}

/* inside is set in the lanes of a block of channels, from first on, that exist: there are n channels. */
static inline I inside(int64_t first, int64_t n) {
    I lanes;
    for (int l = 0; l < BLOCK; l++) lanes[l] = first + l < n ? -1 : 0;
    return lanes;
}

/* exponential is e^x for x <= 88, to 2 units in the last place; below -87 it stays what it is there. */
static inline V exponential(V x) {
    const float magic = 12582912; /* 1.5 x 2^23: added, it rounds, and leaves a whole number in the low bits */
    x = larger(x, (V){0} - 87);
    const V t = x * 1.44269504f + magic, n = t - magic;
    const V r = x - n * 0.693359375f + n * 2.12194440e-4f;
    V y = r * 1.9875691500e-4f + 1.3981999507e-3f;
    y = y * r + 8.3334519073e-3f;
    y = y * r + 4.1665795894e-2f;
    y = y * r + 1.6666665459e-1f;
    y = y * r + 5.0000001201e-1f;
    y = y * r * r + r + 1;
    return (V)((U)y + ((U)t << 23));
}

/* logarithm is the natural one of a positive x that is not denormal: of x = 2^k m, m from 0.7 to 1.4, it is
 * k ln 2 + 2 artanh((m - 1) / (m + 1)). */
static inline V logarithm(V x) {
    const I k = ((I)x - 0x3f3504f3) >> 23;
    const V m = (V)((I)x - (k << 23)), s = (m - 1) / (m + 1), q = s * s, n = __builtin_convertvector(k, V);
    return n * 0.693359375f + (2 * s * (1 + q * (0.33333333f + q * (0.2f + q * (0.14285714f + q * 0.11111111f)))) - n * 2.12194440e-4f);
}

/* normal returns the distribution function of the normal distribution, to 1e-7, and at density its derivative.
 * (Abramowitz and Stegun 7.1.26 for the error function.) */
static inline V normal(V x, V *density) {
    const V e = exponential(x * x * -0.5f), z = larger(x, -x) * 0.70710678f, t = 1 / (1 + 0.3275911f * z);
    const V tail = 0.5f * e * t
            * (0.254829592f + t * (-0.284496736f + t * (1.421413741f + t * (-1.453152027f + t * 1.061405429f))));
    *density = 0.39894228f * e;
    const I above = x > 0;
    return (V)(((I)(1 - tail) & above) | ((I)tail & ~above));
}

/* share returns what a GELU multiplies x by, and at slope its derivative: the normal distribution function or, if a is not 0,
 * the approximation 1 / (1 + exp(-x (a + b x^2))). */
static inline V share(V x, float a, float b, V *slope) {
    if (a == 0) return normal(x, slope);
    const V q = b * x * x, y = 1 / (1 + exponential(-larger(x * (a + q), (V){0} - 80)));
    *slope = y * (1 - y) * (a + 3 * q);
    return y;
}

/* Values by which GELU prefetches: its long computation keeps the processor from loading far ahead. */
enum { STREAM_LEAD = 512 };

static inline float real(int64_t bits) {
    float x;
    memcpy(&x, &bits, sizeof x);
    return x;
}

/*
 * Attention, head by head, in single precision. Queries are taken QUERIES at a time, so that their weights for
 * all keys stay in the cache:
 *
 *     S = Q K', P = softmax(S / sqrt(channels)), O = P V
 *     dV += P' dO, dP = dO V', dS = P (dP - rows of sum(P dP)), dQ = dS K, dK += dS' Q
 *
 * Tokens are padded with zeros to whole blocks, "padded" of them.
 */
enum { QUERIES = BLOCK == 16 ? 66 : 8 * GROUP }; /* whole tiles; no bit depends on it */

/* The memory that the next head reads and that this one writes: count runs of equally many bytes, which products may prefetch. */
typedef struct {
    const void *run[7];
    int64_t count, bytes, done;
} next_head;

/* next_bytes takes so many bytes to prefetch, or returns fallback if none are left. */
static inline const char *next_bytes(next_head *next, int64_t bytes, const void *fallback) {
    if (!next || next->count == 0) return fallback;
    const char *piece = (const char *)next->run[next->count - 1] + next->done;
    next->done += bytes;
    if (next->done >= next->bytes) {
        next->done = 0;
        next->count--;
    }
    return piece;
}

#if defined __AVX512F__ && BLOCK == 16
#include "attention_tiles.h"
#else

/* times: c = a b for a [blocks of k][token][BLOCK], tokens ap apart from block to block, b [blocks of n][k][BLOCK] and
 * c [blocks of n][token][BLOCK], cp apart. Only so many terms of k matter. */
static void times(float *c, int64_t cp, const float *a, int64_t ap, const float *b, int64_t tokens, int64_t terms, int64_t n, next_head *next) {
    (void)next;
    const int64_t k = (terms + BLOCK - 1) / BLOCK;
    const int64_t groups = (tokens + GROUP - 1) / GROUP, panel = k * BLOCK * BLOCK;
    for (int64_t j = 0; j < n; j += 2)
        for (int64_t g = 0; g < groups; g++) {
            const int64_t lo = tokens * g / groups, hi = tokens * (g + 1) / groups;
            products(c + (j * cp + lo) * BLOCK, cp * BLOCK, a + lo * BLOCK, ap * BLOCK, k, b + j * panel, panel, hi - lo, j + 1 < n);
        }
}

/* across: c += a' b, summed over tokens, for a [blocks][token][BLOCK], ap apart, and b [blocks][token][BLOCK], bp apart;
 * c [blocks of b][channels of a][BLOCK]. */
static void across(float *c, const float *a, int64_t ap, int64_t channels, const float *b, int64_t bp, int64_t bs, int64_t tokens, int first,
        next_head *next) {
    (void)next;
    const int64_t as = (channels + BLOCK - 1) / BLOCK;
    for (int64_t j = 0, taken = 1; j < bs; j += taken)
        for (int64_t i = 0; i < as; i++) {
            float *u = c + (j * as + i) * BLOCK * BLOCK;
            const float *v = a + i * ap * BLOCK, *d = b + j * bp * BLOCK;
#ifdef POINTWISE
            taken = least(bs - j, INS);
            if (taken == 3) outers(u, as * BLOCK * BLOCK, v, d, bp * BLOCK, tokens, first, 3);
            if (taken == 2) outers(u, as * BLOCK * BLOCK, v, d, bp * BLOCK, tokens, first, 2);
#endif
            if (taken == 1) outer(u, v, d, tokens, first);
        }
}

#endif

/* turned makes [blocks of tokens][channel][BLOCK] of [blocks][padded][BLOCK]. */
static void turned(float *to, const float *from, int64_t blocks, int64_t padded) {
    for (int64_t t = 0; t < padded; t += BLOCK)
        for (int64_t k = 0; k < blocks; k++) {
            V v[BLOCK];
#pragma GCC unroll 16
            for (int i = 0; i < BLOCK; i++) v[i] = load_f32(from + (k * padded + t + i) * BLOCK);
            turn(v);
#pragma GCC unroll 16
            for (int i = 0; i < BLOCK; i++) store_f32(to + (t * blocks + k * BLOCK + i) * BLOCK, v[i]);
        }
}

/* A head in scratch memory: blocks of its channels, tokens, and matrices [blocks][padded][BLOCK], or turned. */
typedef struct {
    int64_t blocks, tokens, padded;
    int64_t queries; /* the first of the tokens, all but where a single query asks */
    float scale;
    float *q, *k, *v, *kt, *vt, *o, *dq, *dk, *dv;
    float *p, *ds; /* [blocks of tokens][QUERIES][BLOCK] */
    float *spare; /* for the factors of a paired product */
    int paired;   /* products are in bfloat16, see pairs.h */
    next_head *next; /* may be NULL */
} head;

/* head_in divides scratch. */
static head head_in(float *at, int64_t channels, int64_t tokens) {
    head h = {.blocks = (channels + BLOCK - 1) / BLOCK, .tokens = tokens, .queries = tokens, .padded = (tokens + BLOCK - 1) / BLOCK * BLOCK,
            .scale = 1 / sqrtf(channels)};
    float **const parts[] = {&h.q, &h.k, &h.v, &h.kt, &h.vt, &h.o, &h.dq, &h.dk, &h.dv};
    for (int i = 0; i < 9; i++, at += h.blocks * h.padded * BLOCK) *parts[i] = at;
    h.p = at;
    h.ds = at + h.padded * QUERIES;
    h.spare = h.ds + h.padded * QUERIES;
    return h;
}

/* asking is a head of which only so many tokens ask. The others' output and gradient by the query are 0. */
static head asking(head h, int64_t queries) {
    const size_t bytes = h.blocks * h.padded * BLOCK * sizeof(float);
    if (queries < h.tokens) memset(h.o, 0, bytes), memset(h.dq, 0, bytes);
    h.queries = queries;
    return h;
}

/* attention_scratch writes to p[0] the bytes of scratch that attention takes. n = rows, channels, tokens, heads. */
static void attention_scratch(void *const *p, const int64_t *n) {
    const int64_t channels = (n[1] / n[3] + BLOCK - 1) / BLOCK * BLOCK, padded = (n[2] + BLOCK - 1) / BLOCK * BLOCK;
    *(int64_t *)p[0] = ((10 * channels + 3 * QUERIES) * padded + channels * QUERIES) * sizeof(float);
}

/* summed_keys counts the keys of a sum. All padded ones add the same zero, whose sign can matter, so one stands for all. */
static int64_t summed_keys(const head *h) { return h->tokens + (h->tokens < h->padded); }

/* Queries whose softmax is computed side by side, since each alone would wait for its own sums. */
enum { ABREAST = BLOCK == 16 ? 6 : 2 };

#define EACH_QUERY _Pragma("GCC unroll 6") for (int t = 0; t < count; t++)

/* softmax turns the scores of count queries, which begin at p, into weights. */
static inline __attribute__((always_inline)) void softmax(const head *h, V *p, const int count) {
    const I last = inside(h->padded - BLOCK, h->tokens);
    const float scale = h->scale;
    V *end = p + (h->padded / BLOCK - 1) * QUERIES, most[ABREAST], sum[ABREAST];
    EACH_QUERY {
        end[t] = (V)(((I)end[t] & last) | ((I)((V){0} - 1e30f) & ~last));
        most[t] = p[t];
        sum[t] = (V){0};
    }
    for (V *s = p; s <= end; s += QUERIES) EACH_QUERY most[t] = larger(most[t], s[t]);
    EACH_QUERY most[t] = largest_of(most[t]);
    for (V *s = p; s <= end; s += QUERIES) EACH_QUERY {
        s[t] = exponential((s[t] - most[t]) * scale);
        sum[t] += s[t];
    }
    EACH_QUERY sum[t] = 1 / sum_of(sum[t]);
    for (V *s = p; s <= end; s += QUERIES) EACH_QUERY s[t] *= sum[t];
}

#undef EACH_QUERY

/* MULTIPLY calls times or across, in the precision of the head h. */
#if defined __AVX512F__ && BLOCK == 16
#define MULTIPLY(how, ...) (h->paired ? how##_paired(h->spare, __VA_ARGS__) : how(__VA_ARGS__))
#else
#define MULTIPLY(how, ...) how(__VA_ARGS__)
#endif

/* attend computes the weights p of queries from first on. */
static void attend(const head *h, int64_t first, int64_t count) {
    MULTIPLY(times, h->p, QUERIES, h->q + first * BLOCK, h->padded, h->kt, count, h->blocks * BLOCK, h->padded / BLOCK, h->next);
    int64_t i = 0;
    for (; i + ABREAST <= count; i += ABREAST) softmax(h, (V *)h->p + i, ABREAST);
    for (; i < count; i++) softmax(h, (V *)h->p + i, 1);
}

/* attention_of computes o of a head. */
static void attention_of(const head *h) {
    turned(h->kt, h->k, h->blocks, h->padded);
    for (int64_t i = 0; i < h->queries; i += QUERIES) {
        const int64_t count = h->queries - i < QUERIES ? h->queries - i : QUERIES;
        attend(h, i, count);
        MULTIPLY(times, h->o + i * BLOCK, h->padded, h->p, QUERIES, h->v, count, summed_keys(h), h->blocks, h->next);
    }
}

/* attention_back_of computes dq, dk and dv from the gradient by o, which is at o. */
static void attention_back_of(const head *h) {
    const int64_t blocks = h->padded / BLOCK;
    turned(h->kt, h->k, h->blocks, h->padded);
    turned(h->vt, h->v, h->blocks, h->padded);
    for (int64_t i = 0; i < h->queries; i += QUERIES) {
        const int64_t count = h->queries - i < QUERIES ? h->queries - i : QUERIES;
        const float *o = h->o + i * BLOCK;
        attend(h, i, count);
        MULTIPLY(across, h->dv, h->p, QUERIES, h->tokens, o, h->padded, h->blocks, count, i == 0, h->next);
        MULTIPLY(times, h->ds, QUERIES, o, h->padded, h->vt, count, h->blocks * BLOCK, blocks, h->next);
        for (int64_t t = 0; t < count; t++) {
            const float *p = h->p + t * BLOCK;
            float *ds = h->ds + t * BLOCK;
            V dot = {0};
            for (int64_t j = 0; j < blocks; j++) dot += load_f32(p + j * QUERIES * BLOCK) * load_f32(ds + j * QUERIES * BLOCK);
            dot = sum_of(dot);
            for (int64_t j = 0; j < blocks; j++) {
                float *d = ds + j * QUERIES * BLOCK;
                store_f32(d, load_f32(p + j * QUERIES * BLOCK) * (load_f32(d) - dot) * h->scale);
            }
        }
        MULTIPLY(times, h->dq + i * BLOCK, h->padded, h->ds, QUERIES, h->k, count, summed_keys(h), h->blocks, h->next);
        MULTIPLY(across, h->dk, h->ds, QUERIES, h->tokens, h->q + i * BLOCK, h->padded, h->blocks, count, i == 0, h->next);
    }
}

#undef MULTIPLY
