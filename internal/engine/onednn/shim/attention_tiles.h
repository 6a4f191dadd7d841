/*
 * The matrix products of attention for AVX-512, in tiles of TILE_LINES x HEAD_VECTORS sums. Included once by tokens.h.
 * Each sum takes its terms in order, so its bits do not depend on the tiles.
 */

#define UNROLLED _Pragma("GCC unroll 16")
#define INLINE static inline __attribute__((always_inline))
#define EACH_SUM UNROLLED for (int j = 0; j < vectors; j++) UNROLLED for (int t = 0; t < lines; t++)

enum {
    TILE_LINES = 6,
    HEAD_VECTORS = 4,
    HEAD_FETCHES = 3, /* lines of the next head that are prefetched in BLOCK terms */
};

/* c = a b, or c += a b. All are [block][line][BLOCK], with so many floats from block to block. */
typedef struct {
    float *c;
    const float *a, *b;
    int64_t c_block, a_block, b_block;
    int64_t lines, terms; /* of c, and of each sum */
    int adds;
} head_product;

/* add_term adds to each line t of sums the vectors at b times a[t * a_line]. */
INLINE void add_term(V sums[TILE_LINES][HEAD_VECTORS], const float *a, const float *b, int64_t b_block,
        const int a_line, const int lines, const int vectors, const int paired) {
    V v[HEAD_VECTORS];
    UNROLLED for (int j = 0; j < vectors; j++) v[j] = load_f32(b + j * b_block);
    UNROLLED for (int t = 0; t < lines; t++) {
        const V factor = a[t * a_line] - (V){0};
        UNROLLED for (int j = 0; j < vectors; j++) ACCUMULATE(sums[t][j], factor, v[j], paired);
    }
}

/* head_tile computes so many lines from first on. Transposed, they lie in one block of a. */
INLINE void head_tile(const head_product *m, int64_t first, const char *ahead, const int transposed, const int lines, const int vectors,
        const int paired) {
    const int a_line = transposed ? 1 : BLOCK, a_term = transposed ? BLOCK : 1;
    const float *a = m->a + (transposed ? first / BLOCK * m->a_block + first % BLOCK : first * BLOCK), *b = m->b;
    const int64_t b_block = m->b_block, c_block = m->c_block;
    float *c = m->c + first * BLOCK;
    V sums[TILE_LINES][HEAD_VECTORS];
    EACH_SUM sums[t][j] = (V){0};
    if (m->adds) EACH_SUM sums[t][j] = load_f32(c + j * c_block + t * BLOCK);
    for (int64_t left = m->terms; left > 0; left -= BLOCK) {
        UNROLLED for (int k = 0; k < HEAD_FETCHES; k++, ahead += sizeof(V)) __builtin_prefetch(ahead, 0, 2);
        const float *end = b + (left < BLOCK ? left : BLOCK) * BLOCK;
        do {
            add_term(sums, a, b, b_block, a_line, lines, vectors, paired);
            a += a_term;
            b += BLOCK;
            __asm__("" : "+r"(a), "+r"(b)); /* GCC would keep more pointers than it has registers */
        } while (b < end);
        if (!transposed) a += m->a_block - BLOCK;
    }
    __asm__("" : "+r"(c));
    EACH_SUM store_f32(c + j * c_block + t * BLOCK, sums[t][j]);
}

/* head_panel computes so many vectors of all lines. The 16 lines of a block are tiles of 6, 5 and 5. */
INLINE void head_panel(const head_product *m, next_head *next, const int transposed, const int vectors, const int paired) {
    for (int64_t first = 0, lines; first < m->lines; first += lines) {
        const char *ahead = next_bytes(next, (m->terms + BLOCK - 1) / BLOCK * HEAD_FETCHES * sizeof(V), m->b);
        const int64_t left = m->lines - first;
        if (left < 5) lines = 1;
        else if (left == 5 || (transposed && first % BLOCK > 0)) lines = 5;
        else lines = TILE_LINES;
        if (lines == TILE_LINES) head_tile(m, first, ahead, transposed, TILE_LINES, vectors, paired);
        else if (lines == 5) head_tile(m, first, ahead, transposed, 5, vectors, paired);
        else head_tile(m, first, ahead, transposed, 1, vectors, paired);
    }
}

/* head_tiles computes so many blocks of c, in panels of nearly equal width. */
INLINE void head_tiles(head_product m, int64_t blocks, next_head *next, const int transposed, const int paired) {
    for (int64_t panels = (blocks + HEAD_VECTORS - 1) / HEAD_VECTORS; panels > 0; panels--) {
        const int64_t vectors = blocks / panels;
        if (vectors == 4) head_panel(&m, next, transposed, 4, paired);
        else if (vectors == 3) head_panel(&m, next, transposed, 3, paired);
        else if (vectors == 2) head_panel(&m, next, transposed, 2, paired);
        else head_panel(&m, next, transposed, 1, paired);
        m.b += vectors * m.b_block;
        m.c += vectors * m.c_block;
        blocks -= vectors;
    }
}

/* times and across take the arguments of their portable forms in tokens.h. */
static __attribute__((noipa)) void times(float *c, int64_t cp, const float *a, int64_t ap, const float *b, int64_t tokens, int64_t terms,
        int64_t n, next_head *next) {
    const int64_t bp = (terms + BLOCK - 1) / BLOCK * BLOCK;
    head_tiles((head_product){c, a, b, cp * BLOCK, ap * BLOCK, bp * BLOCK, tokens, terms, 0}, n, next, 0, 0);
}

static __attribute__((noipa)) void across(float *c, const float *a, int64_t ap, int64_t channels, const float *b, int64_t bp, int64_t bs,
        int64_t tokens, int first, next_head *next) {
    const int64_t cp = (channels + BLOCK - 1) / BLOCK * BLOCK;
    head_tiles((head_product){c, a, b, cp * BLOCK, ap * BLOCK, bp * BLOCK, channels, tokens, !first}, bs, next, 1, 0);
}

/* pair_lines pairs each even line of some blocks, which are so many lines apart, with the next. It returns the end of the copy. */
static float *pair_lines(float *to, const float *from, int64_t apart, int64_t blocks, int64_t lines) {
    for (int64_t j = 0; j < blocks; j++, from += apart * BLOCK)
        for (int64_t k = 0; k < lines; k += 2, to += BLOCK)
            store_f32(to, round_pairs(load_f32(from + k * BLOCK), k + 1 < lines ? load_f32(from + (k + 1) * BLOCK) : (V){0}));
    return to;
}

/* times_paired and across_paired round their factors to bfloat16, in the scratch at spare, and multiply by vdpbf16ps. */
static __attribute__((noipa)) void times_paired(float *spare, float *c, int64_t cp, const float *a, int64_t ap, const float *b, int64_t tokens,
        int64_t terms, int64_t n, next_head *next) {
    const int64_t blocks = (terms + BLOCK - 1) / BLOCK, pairs = (terms + 1) / 2;
    float *as = pair_lines(spare, b, blocks * BLOCK, n, terms), *to = as;
    for (int64_t k = 0; k < blocks; k += 2)
        for (int64_t t = 0; t < tokens; t++, to += BLOCK) {
            const float *x = a + (k * ap + t) * BLOCK;
            store_f32(to, round_two(load_f32(x), k + 1 < blocks ? load_f32(x + ap * BLOCK) : (V){0}));
        }
    head_tiles((head_product){c, as, spare, cp * BLOCK, tokens * BLOCK, pairs * BLOCK, tokens, pairs, 0}, n, next, 0, 1);
}

static __attribute__((noipa)) void across_paired(float *spare, float *c, const float *a, int64_t ap, int64_t channels, const float *b, int64_t bp,
        int64_t bs, int64_t tokens, int first, next_head *next) {
    const int64_t blocks = (channels + BLOCK - 1) / BLOCK, pairs = (tokens + 1) / 2;
    float *as = pair_lines(spare, b, bp, bs, tokens);
    pair_lines(as, a, ap, blocks, tokens);
    head_tiles((head_product){c, as, spare, blocks * BLOCK * BLOCK, pairs * BLOCK, pairs * BLOCK, channels, pairs, !first}, bs, next, 1, 1);
}

#undef EACH_SUM
#undef UNROLLED
#undef INLINE
