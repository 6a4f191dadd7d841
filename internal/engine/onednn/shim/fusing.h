/*
 * Multiply-adds whose rounding is stated. Included once by kernels.c.
 *
 * A compiler is free in which product of a sum it fuses with the addition, and gcc 12 and gcc 16 choose differently. Their shims must
 * give the same bits, since they can meet in one run. So a sum of several products is written with these functions.
 */

/* rounded returns a product that the compiler cannot fuse with a later addition. */
static inline V rounded(V product) {
#if defined __FMA__
    __asm__("" : "+v"(product));
#elif defined __FP_FAST_FMAF
    __asm__("" : "+m"(product));
#endif
    return product;
}

/* fused is a x + y. It is rounded once if the processor has such an instruction. */
static inline V fused(float a, V x, V y) {
#if defined __FMA__ && BLOCK == 16
    return __builtin_ia32_vfmaddps512_mask(a - (V){0}, x, y, -1, 4 /* the current rounding mode */);
#elif defined __FMA__
    return __builtin_ia32_vfmaddps256(a - (V){0}, x, y);
#elif defined __FP_FAST_FMAF
    for (int l = 0; l < BLOCK; l++) y[l] = __builtin_fmaf(a, x[l], y[l]);
    return y;
#else
    return a * x + y;
#endif
}

/* multiply_add is a x + y, which is fused or not. */
static inline V multiply_add(bool fuse, float a, V x, V y) { return fuse ? fused(a, x, y) : rounded(a * x) + y; }

/* Which product of a sum of two is fused with the addition. */
typedef enum { FUSE_NEITHER, FUSE_FIRST, FUSE_SECOND } fusing;

/* two_products is a x + b y. */
static inline V two_products(fusing which, float a, V x, float b, V y) {
    if (which == FUSE_FIRST) return fused(a, x, rounded(b * y));
    return multiply_add(which == FUSE_SECOND, b, y, rounded(a * x));
}
