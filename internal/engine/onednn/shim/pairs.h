/*
 * Products in bfloat16. The instruction vdpbf16ps adds two products to each lane, where a fused multiply-add adds one. The kernels for
 * single precision therefore also serve for it: a pair of terms takes the place of a float, and a sum has half as many steps.
 * Such a kernel has a constant argument "paired", which is 0 or 1. Included once by kernels.c.
 */

#if defined __AVX512F__ && BLOCK == 16
enum { HAS_PAIRS = 1 };

/* ACCUMULATE adds a product to a sum. It is assembly because the sums fill the registers, and GCC would move them from one to another. */
#define ACCUMULATE(sum, a, b, paired) \
    do { \
        if (paired) __asm__("vdpbf16ps %2, %1, %0" : "+v"(sum) : "v"(a), "v"(b)); \
        else __asm__("vfmadd231ps %2, %1, %0" : "+v"(sum) : "v"(a), "v"(b)); \
    } while (0)

/* ACCUMULATE_FROM is ACCUMULATE with a float in memory as the factor of all lanes. */
#define ACCUMULATE_FROM(sum, a, b, paired) \
    do { \
        if (paired) __asm__("vdpbf16ps %1%{1to16%}, %2, %0" : "+v"(sum) : "m"(a), "v"(b)); \
        else __asm__("vfmadd231ps %1%{1to16%}, %2, %0" : "+v"(sum) : "m"(a), "v"(b)); \
    } while (0)

/* round_two rounds two vectors to bfloat16, and puts the second behind the first. */
static inline V round_two(V first, V second) {
    V v;
    __asm__("vcvtne2ps2bf16 %1, %2, %0" : "=v"(v) : "v"(first), "v"(second));
    return v;
}

/* interleave makes pairs of the two halves of a vector: lane l gets value l of each. */
static inline V interleave(V halves) {
    typedef uint16_t W __attribute__((vector_size(4 * BLOCK)));
    const W order = {0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23, 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13, 29, 14, 30, 15, 31};
    return (V)__builtin_shuffle((W)halves, order);
}

/* load_pairs makes pairs of two blocks in bfloat16. */
static inline V load_pairs(const uint16_t *even, const uint16_t *odd) {
    V halves;
    __asm__("vmovdqu64 %1, %t0\n vinserti64x4 $1, %2, %0, %0" : "=&v"(halves) : "m"(*(const H *)even), "m"(*(const H *)odd));
    return interleave(halves);
}

/* store_rounded is store_bf16 by the processor's instruction, which flushes denormal numbers to zero. */
static inline void store_rounded(uint16_t *p, V v) {
    H rounded;
    __asm__("vcvtneps2bf16 %1, %0" : "=v"(rounded) : "v"(v));
    *(H *)p = rounded;
}

#else
enum { HAS_PAIRS = 0 };

#ifdef __FMA__
#define ACCUMULATE(sum, a, b, paired) __asm__("vfmadd231ps %2, %1, %0" : "+v"(sum) : "v"(a), "v"(b))
#else
#define ACCUMULATE(sum, a, b, paired) sum += a * b
#endif

/* These declarations serve the branches that HAS_PAIRS removes. */
V round_two(V first, V second), interleave(V halves), load_pairs(const uint16_t *even, const uint16_t *odd);
void store_rounded(uint16_t *p, V v);
#endif

/* round_pairs rounds two vectors to bfloat16, and makes pairs of their lanes. */
static inline V round_pairs(V even, V odd) { return interleave(round_two(even, odd)); }

/* value_at is the address of value i of activations, which are in bfloat16 if their products are paired. */
static inline void *value_at(const void *x, int64_t i, int paired) { return (char *)x + i * (4 >> paired); }

/* zeros are terms that add nothing, in either precision. */
static const V zeros[4];
