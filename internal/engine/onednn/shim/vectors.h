/*
 * Linear layers whose rows are vectors, as in a head, for AVX-512 and single precision. Channels are multiples of 16. Included once
 * by kernels.c.
 *
 * oneDNN takes one row at a time, which leaves most registers empty. These kernels take several, and add in oneDNN's order. The
 * engine uses them only where a probe has shown that the bits are the same (vectors.go).
 */

#define UNROLLED _Pragma("GCC unroll 24")

enum {
    VECTOR_CHAIN = 256, /* channels whose products are summed before that sum is added to those of the earlier channels */
    VECTOR_ROWS = 8,    /* of a tile of the output */
    VECTOR_OUTS = 4,    /* output channels of a tile of the gradient by the weights */
    VECTOR_BLOCKS = 3,  /* of either tile */
};

/* within clamps an index. A tile that reaches over an edge thus computes its last row or block again. */
static inline int64_t within(int64_t i, int64_t end) { return i < end ? i : end - 1; }

/* vectors_chain sets sums to start plus the products of the channels [lo, hi) of rows x and of blocks of weights w. */
static __attribute__((noinline)) void vectors_chain(V *sums, const V *start, const float *const *x, const float *const *w, int64_t lo, int64_t hi) {
    V s[VECTOR_ROWS * VECTOR_BLOCKS];
    UNROLLED for (int k = 0; k < VECTOR_ROWS * VECTOR_BLOCKS; k++) s[k] = start[k % VECTOR_BLOCKS];
    for (int64_t c = lo; c < hi; c++) {
        V v[VECTOR_BLOCKS];
        UNROLLED for (int b = 0; b < VECTOR_BLOCKS; b++) v[b] = load_f32(w[b] + c * BLOCK);
        UNROLLED for (int k = 0; k < VECTOR_ROWS * VECTOR_BLOCKS; k++) s[k] += x[k / VECTOR_BLOCKS][c] * v[k % VECTOR_BLOCKS];
    }
    UNROLLED for (int k = 0; k < VECTOR_ROWS * VECTOR_BLOCKS; k++) sums[k] = s[k];
}

/* vectors: rows p[3] from rows p[0], the weights p[1], [block written][channel read][BLOCK], and the bias p[2], if given.
 * n = rows, channels read, channels written. */
static void vectors(void *const *p, const int64_t *n) {
    static const V zeros[VECTOR_BLOCKS];
    const int64_t rows = n[0], reads = n[1], writes = n[2], blocks = writes / BLOCK;
    const float *bias = p[2];
    for (int64_t block = 0; block < blocks; block += VECTOR_BLOCKS) {
        const float *w[VECTOR_BLOCKS];
        V start[VECTOR_BLOCKS];
        for (int b = 0; b < VECTOR_BLOCKS; b++) {
            const int64_t channel = within(block + b, blocks) * BLOCK;
            w[b] = (const float *)p[1] + channel * reads;
            start[b] = bias ? get(bias + channel) : (V){0};
        }
        for (int64_t row = 0; row < rows; row += VECTOR_ROWS) {
            const float *x[VECTOR_ROWS];
            for (int r = 0; r < VECTOR_ROWS; r++) x[r] = (const float *)p[0] + within(row + r, rows) * reads;
            for (int64_t lo = 0; lo < reads; lo += VECTOR_CHAIN) {
                V sums[VECTOR_ROWS * VECTOR_BLOCKS];
                vectors_chain(sums, lo ? zeros : start, x, w, lo, within(lo + VECTOR_CHAIN, reads + 1));
                for (int r = 0; r < VECTOR_ROWS && row + r < rows; r++)
                    for (int b = 0; b < VECTOR_BLOCKS && block + b < blocks; b++) {
                        float *y = (float *)p[3] + (row + r) * writes + (block + b) * BLOCK;
                        store_f32(y, lo ? sums[r * VECTOR_BLOCKS + b] + load_f32(y) : sums[r * VECTOR_BLOCKS + b]);
                    }
            }
        }
    }
}

/* vectors_tile sets sums to the gradient of VECTOR_OUTS channels of dy by blocks of x: that of each piece of rows, and then their
 * sum. n is that of vectors_weights. */
static __attribute__((noinline)) void vectors_tile(V *sums, const float *const *x, const float *dy, const int64_t *n) {
    const int64_t rows = n[0], pieces = n[1], ins = n[3], outs = n[4];
    V all[VECTOR_OUTS * VECTOR_BLOCKS] = {0};
    for (int64_t piece = 1, row = 0; piece <= pieces; piece++) {
        V s[VECTOR_OUTS * VECTOR_BLOCKS] = {0};
        for (const int64_t end = rows * piece / pieces; row < end; row++) {
            V v[VECTOR_BLOCKS];
            UNROLLED for (int b = 0; b < VECTOR_BLOCKS; b++) v[b] = load_f32(x[b] + row * ins);
            UNROLLED for (int k = 0; k < VECTOR_OUTS * VECTOR_BLOCKS; k++) {
                V product = dy[row * outs + k / VECTOR_BLOCKS] * v[k % VECTOR_BLOCKS];
                __asm__("" : "+v"(product)); /* rounded before it is added */
                s[k] += product;
            }
        }
        UNROLLED for (int k = 0; k < VECTOR_OUTS * VECTOR_BLOCKS; k++) all[k] += s[k];
    }
    UNROLLED for (int k = 0; k < VECTOR_OUTS * VECTOR_BLOCKS; k++) sums[k] = all[k];
}

/* vectors_weights is pointwise_weights of pointwise.h for rows of one pixel, and needs no scratch. */
static void vectors_weights(void *const *p, const int64_t *n) {
    const int64_t rows = n[0], pieces = n[1], ins = n[3], outs = n[4], blocks = ins / BLOCK;
    const float *dy = p[1];
    for (int64_t block = 0; block < blocks; block += VECTOR_BLOCKS) {
        const float *x[VECTOR_BLOCKS];
        for (int b = 0; b < VECTOR_BLOCKS; b++) x[b] = (const float *)p[0] + within(block + b, blocks) * BLOCK;
        for (int64_t out = n[5]; out < n[6]; out += VECTOR_OUTS) {
            V sums[VECTOR_OUTS * VECTOR_BLOCKS];
            vectors_tile(sums, x, dy + out, n);
            for (int o = 0; o < VECTOR_OUTS; o++)
                for (int b = 0; b < VECTOR_BLOCKS && block + b < blocks; b++) {
                    float *dw = (float *)p[2] + (out + o) * ins + (block + b) * BLOCK;
                    put(dw, get(dw) + sums[o * VECTOR_BLOCKS + b]);
                }
        }
    }
    for (int64_t out = n[5]; p[3] && out < n[6]; out += BLOCK) {
        V all = {0};
        for (int64_t piece = 1, row = 0; piece <= pieces; piece++) {
            V s = {0};
            for (const int64_t end = rows * piece / pieces; row < end; row++) s += load_f32(dy + row * outs + out);
            all += s;
        }
        float *db = (float *)p[3] + out;
        put(db, get(db) + all);
    }
}

#undef UNROLLED
