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

/* fused_lanes is a x + y in each lane. It is rounded once if the processor has such an instruction. */
static inline V fused_lanes(V a, V x, V y) {
#if defined __FMA__ && BLOCK == 16
    return __builtin_ia32_vfmaddps512_mask(a, x, y, -1, 4 /* the current rounding mode */);
#elif defined __FMA__
    return __builtin_ia32_vfmaddps256(a, x, y);
#elif defined __FP_FAST_FMAF
    for (int l = 0; l < BLOCK; l++) y[l] = __builtin_fmaf(a[l], x[l], y[l]);
    return y;
#else
    return a * x + y;
#endif
}

/* fused is fused_lanes with one factor for all lanes. */
static inline V fused(float a, V x, V y) { return fused_lanes(a - (V){0}, x, y); }

/* multiply_add is a x + y, which is fused or not. */
static inline V multiply_add(bool fuse, float a, V x, V y) { return fuse ? fused(a, x, y) : rounded(a * x) + y; }

/* Which product of a sum of two is fused with the addition. */
typedef enum { FUSE_NEITHER, FUSE_FIRST, FUSE_SECOND } fusing;

/* two_products is a x + b y. */
static inline V two_products(fusing which, float a, V x, float b, V y) {
    if (which == FUSE_FIRST) return fused(a, x, rounded(b * y));
    return multiply_add(which == FUSE_SECOND, b, y, rounded(a * x));
}

/* difference_of_products is a x - b y in each lane. The fused product is the one that gcc 12 chooses on each architecture. */
static inline V difference_of_products(V a, V x, V b, V y) {
#ifdef __aarch64__
    return fused_lanes(-b, y, rounded(a * x));
#else
    return fused_lanes(a, x, -rounded(b * y));
#endif
}
