/*
 * Everything that computes and is not a convolution. The file is compiled once for each instruction
 * set, with BLOCK channels side by side in a vector and the table's name in KERNELS.
 */
#include "shim.h"

#include <math.h>
#include <stdbool.h>
#include <string.h>

typedef float V __attribute__((vector_size(4 * BLOCK)));
typedef float Vu __attribute__((vector_size(4 * BLOCK), aligned(4))); /* in memory of Go */
typedef int32_t I __attribute__((vector_size(4 * BLOCK)));
typedef uint32_t U __attribute__((vector_size(4 * BLOCK)));
typedef uint16_t H __attribute__((vector_size(2 * BLOCK)));
typedef uint8_t B __attribute__((vector_size(BLOCK)));

#define RESTRICT __restrict__

static inline V get(const float *p) { return *(const Vu *)p; }
static inline void put(float *p, V v) { *(Vu *)p = v; }
static inline V select(I mask, V a) { return (V)((I)a & mask); }
static inline V positive(V a) { return select(a > 0, a); }
#if defined __AVX2__ && BLOCK == 8
static inline V larger(V a, V b) { return __builtin_ia32_maxps256(a, b); }
#elif defined __AVX512F__ && BLOCK == 16
static inline V larger(V a, V b) {
    V v;
    __asm__("vmaxps %2, %1, %0" : "=v"(v) : "v"(a), "vm"(b));
    return v;
}
#else
static inline V larger(V a, V b) { return (V)(((I)a & (a > b)) | ((I)b & ~(a > b))); }
#endif

/* load_bytes widens a block of bytes. GCC would convert them one by one. */
static inline I load_bytes(const uint8_t *p) {
#ifdef __AVX2__
    I v;
    __asm__("vpmovzxbd %1, %0" : "=v"(v) : "m"(*(const B *)p));
    return v;
#else
    return __builtin_convertvector(*(const B *)p, I);
#endif
}

static inline V load_f32(const float *p) { return *(const V *)p; }
static inline void store_f32(float *p, V v) { *(V *)p = v; }

/* load_bf16 widens a block. GCC would convert its halves separately. */
static inline V load_bf16(const uint16_t *p) {
#ifdef __AVX2__
    U u;
    __asm__("vpmovzxwd %1, %0" : "=v"(u) : "m"(*(const H *)p));
    return (V)(u << 16);
#else
    return (V)(__builtin_convertvector(*(const H *)p, U) << 16);
#endif
}

/* Rounds to the nearest bfloat16, ties to even. */
static inline void store_bf16(uint16_t *p, V v) {
    U u = (U)v;
    u += 0x7fff + ((u >> 16) & 1);
    *(H *)p = __builtin_convertvector(u >> 16, H);
}

static inline float widen_f32(float x) { return x; }
static inline float narrow_f32(float x) { return x; }

static inline float widen_bf16(uint16_t x) {
    uint32_t u = (uint32_t)x << 16;
    float f;
    memcpy(&f, &u, sizeof f);
    return f;
}

static inline uint16_t narrow_bf16(float x) {
    uint32_t u;
    memcpy(&u, &x, sizeof u);
    return (u + 0x7fff + ((u >> 16) & 1)) >> 16;
}

#define JOIN2(a, b) a##_##b
#define JOIN(a, b) JOIN2(a, b)
#define NAME(x) JOIN(x, TYPE)

/* turn transposes a square: lane j of v[i] and lane i of v[j] change places. */
static inline void turn(V v[BLOCK]) {
#pragma GCC unroll 4
    for (int h = BLOCK / 2; h > 0; h /= 2) {
        I low, high;
        for (int l = 0; l < BLOCK; l++) {
            low[l] = (l & ~h) + (l & h ? BLOCK : 0);
            high[l] = low[l] + h;
        }
#pragma GCC unroll 16
        for (int i = 0; i < BLOCK; i++) {
            if (i & h) continue;
            const V a = v[i], b = v[i + h];
            v[i] = __builtin_shuffle(a, b, low);
            v[i + h] = __builtin_shuffle(a, b, high);
        }
    }
}

#include "fusing.h"
#include "pairs.h"
#include "winograd.h"
#if defined __AVX2__ && BLOCK == 8
#define POINTWISE
#include "pointwise.h"
#endif
#include "tokens.h"

/* Pixels whose sums a direct convolution holds in registers, and those after which it adds a sum up. */
enum { AT_ONCE = BLOCK == 16 ? 8 : 6, SEGMENT = 128 };

/* What a direct convolution reads: channels that lie side by side, groups of them, and blocks of what it writes. */
static int64_t side_of(const geometry *g) { return g->plain_input ? 1 : BLOCK; }

static int64_t blocks_in(int64_t channels) { return (channels + BLOCK - 1) / BLOCK; }

static int64_t groups_of(const geometry *g) {
    return g->plain_input ? g->in : blocks_in(g->direction == BACKWARD_DATA ? g->out : g->in);
}

static int64_t blocks_of(const geometry *g) { return blocks_in(g->direction == BACKWARD_DATA ? g->in : g->out); }

/* direct_pack: plain weights p[0] to p[1], [block written][tap][channel read][BLOCK]. n is a geometry. */
static void direct_pack(void *const *p, const int64_t *n) {
    const geometry *g = (const geometry *)n;
    const int back = g->direction == BACKWARD_DATA;
    const int64_t taps = g->kernel_height * g->kernel_width, reads = groups_of(g) * side_of(g);
    const float *from = p[0];
    float *to = p[1];
    for (int64_t b = 0; b < blocks_of(g); b++)
        for (int64_t tap = 0; tap < taps; tap++)
            for (int64_t c = 0; c < reads; c++)
                for (int64_t l = b * BLOCK; l < (b + 1) * BLOCK; l++) {
                    const int64_t o = back ? c : l, i = back ? l : c;
                    *to++ = o < g->out && i < g->in ? from[(o * g->in + i) * taps + tap] : 0;
                }
}

#define TYPE f32
#define T float
#include "typed.h"
#include "winograd_typed.h"
#include "direct.h"
#include "gem_typed.h"
#include "depthwise_typed.h"
#include "tokens_typed.h"
#include "last_typed.h"
#include "batched_typed.h"
#undef T
#undef TYPE

#include "batched.h"
#if defined __AVX512F__ && BLOCK == 16
#define MATMUL
#include "matmul.h"
#include "packed.h"
#define VECTORS
#include "vectors.h"
#endif

#define TYPE bf16
#define T uint16_t
#include "typed.h"
#include "winograd_typed.h"
#include "direct.h"
#include "gem_typed.h"
#include "depthwise_typed.h"
#include "tokens_typed.h"
#include "last_typed.h"
#include "batched_typed.h"
#undef T
#undef TYPE

/* What unpack holds of each row at a time, in the cache: rows of a weight may be pages apart. */
enum { TILE = 8 * BLOCK };

/* A place in a partial gradient, in the order of a plain row: taps within input channels. */
typedef struct {
    int64_t channel, tap;
} place;

/* unpack_tile reads n values of BLOCK rows from parts at src, from a place on, which it moves. */
static inline void unpack_tile(float tile[BLOCK][TILE], const float *src, place *at, int64_t count, const int64_t *n) {
    const int64_t ins = n[1], taps = n[2], plain = n[3], apart = n[4], parts = n[5];
    for (int64_t e = 0; e < count; e += BLOCK) {
        V v[BLOCK];
        for (int64_t l = 0; l < BLOCK; l++) {
            v[l] = (V){0};
            if (e + l >= count) continue;
            const int64_t c = at->channel, k = at->tap;
            const float *s = src + (plain ? k * ins + c : (c / BLOCK * taps + k) * BLOCK + c % BLOCK) * BLOCK;
            V sum = get(s);
            for (int64_t q = 1; q < parts; q++) sum += get(s + q * apart);
            v[l] = sum;
            if (++at->tap == taps) at->tap = 0, at->channel++;
        }
        turn(v);
        for (int o = 0; o < BLOCK; o++) store_f32(tile[o] + e, v[o]);
    }
}

/* unpack adds n[5] partial gradients of a weight, each [O/BLOCK][I/BLOCK][k][BLOCK i][BLOCK o] and
 * n[4] floats from the next, to the plain [O][I][k] at p[1], for the output blocks [n[6], n[7]). If
 * n[3], a partial is [O/BLOCK][k][I][BLOCK o], the layout of a convolution that reads plain images.
 * n = O, I, k, ... */
static void unpack(void *const *p, const int64_t *n) {
    const int64_t outs = n[0], size = n[1] * n[2];
    const int64_t block = n[2] * (n[3] ? n[1] : (n[1] + BLOCK - 1) / BLOCK * BLOCK) * BLOCK;
    float tile[BLOCK][TILE] __attribute__((aligned(64)));
    for (int64_t ob = n[6]; ob < n[7]; ob++) {
        const float *src = (const float *)p[0] + ob * block;
        const int64_t rows = outs - ob * BLOCK < BLOCK ? outs - ob * BLOCK : BLOCK;
        place at = {0, 0};
        for (int64_t e = 0; e < size; e += TILE) {
            const int64_t count = size - e < TILE ? size - e : TILE;
            unpack_tile(tile, src, &at, count, n);
            for (int64_t o = 0; o < rows; o++) {
                float *RESTRICT dst = (float *)p[1] + (ob * BLOCK + o) * size + e;
                for (int64_t i = 0; i < count; i++) dst[i] += tile[o][i];
            }
        }
    }
}

/* fold adds n[1] parts of n[0] floats, n[2] floats apart, in order: p[1] += sum of p[0]. */
static void fold(void *const *p, const int64_t *n) {
    const float *src = p[0];
    float *dst = p[1];
    for (int64_t i = 0; i < n[0]; i++) {
        float sum = src[i];
        for (int64_t q = 1; q < n[1]; q++) sum += src[q * n[2] + i];
        dst[i] += sum;
    }
}

/* scale multiplies the n[0] rows of n[1] floats of a plain weight by one factor each. */
static void scale(void *const *p, const int64_t *n) {
    float *RESTRICT dst = p[0];
    const float *RESTRICT src = p[1], *factor = p[2];
    for (int64_t o = 0; o < n[0]; o++)
        for (int64_t i = 0; i < n[1]; i++) dst[o * n[1] + i] = src[o * n[1] + i] * factor[o];
}

#define BOTH(name) {#name, name##_f32, name##_bf16}
#define ANY(name) {#name, name, name}

static const entry entries[] = {
    BOTH(pack), BOTH(plain), BOTH(unblock), BOTH(stats), BOTH(affine), BOTH(reduce),
    BOTH(slope), BOTH(relu), BOTH(join), BOTH(maxpool), BOTH(maxpool_back), BOTH(avgmax), BOTH(avgmax_back),
    BOTH(l2), BOTH(l2_back), ANY(unpack), ANY(fold), ANY(scale), BOTH(layernorm), BOTH(layernorm_back), BOTH(gelu),
    BOTH(gelu_back), BOTH(patches), BOTH(tokens), BOTH(tokens_back), BOTH(tokens_sum), BOTH(pool_tokens), BOTH(pool_tokens_back),
    BOTH(attention), BOTH(attention_back), ANY(attention_scratch), BOTH(gem), BOTH(gem_back), BOTH(rotary),
    BOTH(rotary_back), BOTH(pad), BOTH(pad_back), BOTH(attention_pool), BOTH(attention_pool_back), BOTH(depthwise), BOTH(depthwise_weights),
    BOTH(reorder), BOTH(patches_last), BOTH(stats_last), BOTH(affine_last), BOTH(reduce_last), BOTH(slope_last), BOTH(layernorm_last),
    BOTH(layernorm_back_last), BOTH(attention_last), BOTH(attention_back_last),
    ANY(batched), BOTH(batched_transform), ANY(batched_weights), BOTH(batched_bias), ANY(batched_scratch),
#ifdef MATMUL
    ANY(matmul), ANY(matmul_weights), ANY(matmul_scratch), ANY(packed), ANY(packed_weights), ANY(packed_scratch),
#endif
#ifdef VECTORS
    ANY(vectors), ANY(vectors_weights),
#endif
#ifdef POINTWISE
    ANY(pointwise), ANY(pointwise_part), ANY(pointwise_pack), ANY(pointwise_weights), ANY(pointwise_scratch),
#endif
    {0, 0, 0},
};

const kernels KERNELS = {BLOCK, entries, {winograd_f32, winograd_bf16},
        {winograd_weights_f32, winograd_weights_bf16}, winograd_pack, winograd_scratch,
        {direct_f32, direct_bf16}, {direct_weights_f32, direct_weights_bf16}, direct_pack};
