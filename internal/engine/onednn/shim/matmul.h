/*
 * Linear layers and convolutions of one pixel with stride 1, for AVX-512. Channels are multiples of 64.
 * The weight gradient also takes other strides.
 * Included once by kernels.c, after batched.h, whose arguments these kernels take.
 *
 * All three directions are blocked matrix products. One operand is packed into panels that stream from the second cache, and the other
 * into a strip that stays in the first. A sum is cut into chains whose length depends only on the length of the sum, so its bits do not
 * depend on how rows and channels are divided among calls.
 *
 * In bfloat16, a step of a chain takes a pair of terms (pairs.h): two consecutive pixels, or a channel and that of the next block.
 */

#define UNROLLED _Pragma("GCC unroll 16")
#define INLINE static inline __attribute__((always_inline))

enum {
    STRIP = 8,           /* pixels or output channels of a tile */
    TILE_VECTORS = 3,    /* at most; a tile's sums then fill the registers */
    MOST_CHANNELS = 384, /* steps of a chain of the forward pass and of the gradient by the input */
    MOST_PIXELS = 256,   /* steps of a chain of the weight gradient */
    MOST_WRITTEN = 384,  /* channels whose panels are packed at a time */
    FETCHED = 2,         /* lines of the next strip that are prefetched in BLOCK steps; see multiply_tile */
    LEAD = 8,            /* steps by which a panel is prefetched */
};

/* The lines of a strip, in the order in which they are packed. Two lines in bfloat16 share the place of one. */
typedef struct {
    const void *line[2 * (MOST_PIXELS > STRIP * MOST_CHANNELS / BLOCK ? MOST_PIXELS : STRIP * MOST_CHANNELS / BLOCK)];
    int64_t count, fetched;
} strip_lines;

INLINE void pack_strip(float *strip, const strip_lines *s, const int paired) {
    for (int64_t k = 0; k < s->count; k += 1 + paired, strip += BLOCK)
        store_f32(strip, paired ? load_pairs(s->line[k], s->line[k + 1]) : load_f32(s->line[k]));
}

/* vectors_of is the width of the next panel, of so many remaining vectors. It leaves no single one. */
static inline int vectors_of(int64_t remaining) { return remaining == 2 || remaining == 4 ? 2 : TILE_VECTORS; }

/* The sums of line t of a tile are in three registers. They would not stay there in a loop that the compiler makes. */
#define EACH_LINE(DO) DO(0, 0, 1, 2) DO(1, 3, 4, 5) DO(2, 6, 7, 8) DO(3, 9, 10, 11) DO(4, 12, 13, 14) DO(5, 15, 16, 17) DO(6, 18, 19, 20) DO(7, 21, 22, 23)
#define MULTIPLY(t, a, b, c) \
    "vbroadcastss 4 * (" #t " * %c[across] + \\k * %c[along])(%[strip]), %%zmm27\n" \
    TERM(24, a) TERM(25, b) ".if %c[vectors] > 2\n" TERM(26, c) ".endif\n"
#define TERM(factor, sum) \
    ".if %c[paired]\n" \
    "vdpbf16ps %%zmm" #factor ", %%zmm27, %%zmm" #sum "\n" \
    ".else\n" \
    "vfmadd231ps %%zmm" #factor ", %%zmm27, %%zmm" #sum "\n" \
    ".endif\n"
#define SUMS "0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23"

/* EACH_VECTOR applies an instruction to the sums of a line and their places, which begin at the register "at". */
#define EACH_VECTOR(DO, a, b, c) \
    DO("(%[at])", 24, a) DO("(%[at], %[apart])", 25, b) ".if %c[vectors] > 2\n" DO("(%[at], %[apart], 2)", 26, c) ".endif\n"
#define FETCH(place, bias, sum) "prefetcht1 " place "\n"
#define ADD_OLD(place, bias, sum) "vaddps " place ", %%zmm" #sum ", %%zmm" #sum "\n"
#define ADD_BIAS(place, bias, sum) "vaddps %%zmm" #bias ", %%zmm" #sum ", %%zmm" #sum "\n"
#define WRITE(place, bias, sum) "vmovups %%zmm" #sum ", " place "\n"
#define FIND_LINE(t) "mov 8 * " #t "(%[offsets]), %[at]\n lea (%[y], %[at], 4), %[at]\n"
#define ADD_OLD_LINE(t, a, b, c) FIND_LINE(t) EACH_VECTOR(ADD_OLD, a, b, c)
#define ADD_BIAS_LINE(t, a, b, c) EACH_VECTOR(ADD_BIAS, a, b, c)
#define WRITE_LINE(t, a, b, c) FIND_LINE(t) EACH_VECTOR(WRITE, a, b, c)

/* Where a tile goes: vector j of line t is at y + offsets[t] + j * apart. Equal lines may share a place. */
typedef struct {
    float *y;
    const int64_t *offsets;
    int64_t apart;
    const float *bias; /* is added to the sums; if NULL, y is */
} tile_place;

/* multiply_tile multiplies a strip and a panel, in groups of BLOCK steps. The strip's value t of step k of a group is at t * across + k * along.
 * Only two steps are unrolled, so that the loop stays decoded on a shared core. Prefetches are spread over the groups, since a burst
 * of them would hold up the panel. A paired weight gradient can have so few tiles for a strip that it prefetches twice as many lines. */
INLINE void multiply_tile(tile_place to, const float *strip, const float *panel, int64_t groups, strip_lines *next,
        const int across, const int along, const int vectors, const int paired) {
    const void *const *line = next->line + next->fetched, *const *last = next->line + next->count;
    int64_t at, group = 0;
    __asm__ volatile(
        ".irp r," SUMS "\n"
        "vpxord %%zmm\\r, %%zmm\\r, %%zmm\\r\n"
        ".endr\n"
        "1:\n" /* a group */
        "cmp $8, %[group]\n"
        "jae 2f\n"
        "mov (%[offsets], %[group], 8), %[at]\n"
        "lea (%[y], %[at], 4), %[at]\n"
        EACH_VECTOR(FETCH, 0, 0, 0)
        "2:\n"
        "cmp %[last], %[line]\n"
        "jae 3f\n"
        ".rept %c[fetches]\n"
        "mov (%[line]), %[at]\n"
        "prefetcht1 (%[at])\n"
        "add $8, %[line]\n"
        ".endr\n"
        "3:\n"
        "lea 1024 * %c[vectors](%[panel]), %[at]\n"
        ".p2align 5\n"
        "4:\n" /* two steps */
        ".irp k,0,1\n"
        "vmovaps 64 * (\\k * %c[vectors])(%[panel]), %%zmm24\n"
        "vmovaps 64 * (\\k * %c[vectors] + 1)(%[panel]), %%zmm25\n"
        ".if %c[vectors] > 2\n"
        "vmovaps 64 * (\\k * %c[vectors] + 2)(%[panel]), %%zmm26\n"
        "prefetcht0 64 * ((\\k + %c[lead]) * %c[vectors] + 2)(%[panel])\n"
        ".endif\n"
        "prefetcht0 64 * ((\\k + %c[lead]) * %c[vectors])(%[panel])\n"
        "prefetcht0 64 * ((\\k + %c[lead]) * %c[vectors] + 1)(%[panel])\n"
        EACH_LINE(MULTIPLY)
        ".endr\n"
        "add $8 * %c[along], %[strip]\n"
        "add $128 * %c[vectors], %[panel]\n"
        ".p2align 5,,9\n" /* Skylake decodes a jump anew if it touches the end of 32 bytes */
        "cmp %[at], %[panel]\n"
        "jb 4b\n"
        "add $%c[stride] - 64 * %c[along], %[strip]\n"
        "inc %[group]\n"
        "cmp %[groups], %[group]\n"
        "jb 1b\n"
        "test %[bias], %[bias]\n"
        "jnz 5f\n"
        EACH_LINE(ADD_OLD_LINE)
        "jmp 6f\n"
        "5:\n"
        "vmovups (%[bias]), %%zmm24\n"
        "vmovups 64(%[bias]), %%zmm25\n"
        "vmovups 64 * (%c[vectors] - 1)(%[bias]), %%zmm26\n"
        EACH_LINE(ADD_BIAS_LINE)
        "6:\n"
        EACH_LINE(WRITE_LINE)
        : [strip] "+&r"(strip), [panel] "+&r"(panel), [group] "+&r"(group), [line] "+&r"(line), [at] "=&r"(at)
        : [y] "r"(to.y), [offsets] "r"(to.offsets), [apart] "r"(to.apart * sizeof(float)), [bias] "r"(to.bias), [groups] "rm"(groups),
          [last] "rm"(last), [across] "i"(across), [along] "i"(along), [vectors] "i"(vectors), [lead] "i"(LEAD),
          [paired] "i"(paired), [fetches] "i"((paired && along > across ? 2 * FETCHED : FETCHED) << paired),
          [stride] "i"((across > along ? STRIP : BLOCK) * sizeof(V))
        : "memory", "cc", "xmm0", "xmm1", "xmm2", "xmm3", "xmm4", "xmm5", "xmm6", "xmm7", "xmm8", "xmm9", "xmm10", "xmm11", "xmm12", "xmm13", "xmm14",
          "xmm15", "xmm16", "xmm17", "xmm18", "xmm19", "xmm20", "xmm21", "xmm22", "xmm23", "xmm24", "xmm25", "xmm26", "xmm27");
    next->fetched = line - next->line;
}

/* The pixels of all rows in turn: offset is that of the current one in activations of some channels. */
typedef struct {
    int64_t offset, pixel, area, channels;
} cursor;

static inline int64_t next_pixel(cursor *c) {
    const int64_t offset = c->offset;
    c->offset += BLOCK;
    if (++c->pixel == c->area) {
        c->pixel = 0;
        c->offset += (c->channels - BLOCK) * c->area;
    }
    return offset;
}

/*
 * Forward, and backward to the inputs.
 */

/* weight_terms loads the weights of a step. Those of a pair's second term are so many floats after the first's. */
INLINE V weight_terms(const float *w, int64_t second, const int paired) { return paired ? round_pairs(get(w), get(w + second)) : get(w); }

/* pack_weights packs the plain weights that so many steps read from the channel r on, and that write the channels [lo, hi). */
INLINE void pack_weights(float *panels, const float *w, int64_t ins, int back, int64_t r, int64_t steps, int64_t lo, int64_t hi, const int paired) {
    for (int64_t k = 0; back && k < steps; k++) {
        const float *read = w + (r + k + paired * (k / BLOCK * BLOCK)) * ins;
        for (int64_t c = lo, width; c < hi; c += width) {
            width = vectors_of((hi - c) / BLOCK) * BLOCK;
            for (int64_t j = 0; j < width; j += BLOCK)
                store_f32(panels + (c - lo) * steps + k * width + j, weight_terms(read + c + j, BLOCK * ins, paired));
        }
    }
    for (int64_t c = lo, width; !back && c < hi; c += width) {
        width = vectors_of((hi - c) / BLOCK) * BLOCK;
        for (int64_t j = 0; j < width; j += BLOCK)
            for (int64_t k = 0; k < steps; k += BLOCK) {
                V v[BLOCK];
                UNROLLED for (int l = 0; l < BLOCK; l++) v[l] = weight_terms(w + (c + j + l) * ins + r + (k << paired), BLOCK, paired);
                turn(v);
                UNROLLED for (int l = 0; l < BLOCK; l++) store_f32(panels + (c - lo) * steps + (k + l) * width + j, v[l]);
            }
    }
}

/* A chain of channels at work on the pixels of a strip. */
typedef struct {
    const float *strip;
    int64_t steps, y_block, to[STRIP];
    int first, last, relu; /* whether it is the first or the last chain of its sums, and whether a ReLU follows these */
} strip_job;

/* data_tile computes the channels of a panel. y and bias, which may be NULL, begin with them. The sums of single precision are in y,
 * and those of bfloat16 in spare, which holds a tile. */
INLINE void data_tile(const strip_job *s, void *y, float *spare, const float *panel, const float *bias, strip_lines *next,
        const int vectors, const int paired) {
    static const int64_t spare_lines[STRIP] = {0, BLOCK, 2 * BLOCK, 3 * BLOCK, 4 * BLOCK, 5 * BLOCK, 6 * BLOCK, 7 * BLOCK};
    const float *start = !s->first ? NULL : bias ? bias : (const float *)zeros;
    const tile_place to = paired ? (tile_place){spare, spare_lines, STRIP * BLOCK, start} : (tile_place){y, s->to, s->y_block, start};
    for (int t = 0; paired && s->last && t < STRIP; t += 2)
        UNROLLED for (int j = 0; j < vectors; j++) __builtin_prefetch(value_at(y, s->to[t] + j * s->y_block, 1), 0, 2);
    multiply_tile(to, s->strip, panel, s->steps / BLOCK, next, BLOCK, 1, vectors, paired);
    if (!s->last || !(paired || s->relu)) return;
    for (int t = 0; t < STRIP; t++)
        UNROLLED for (int j = 0; j < vectors; j++) {
            const V sum = load_f32(to.y + to.offsets[t] + j * to.apart), result = s->relu ? positive(sum) : sum;
            void *place = value_at(y, s->to[t] + j * s->y_block, paired);
            if (paired) store_rounded(place, result);
            else store_f32(place, result);
        }
}

/* list_pixels lists what so many steps read of the next strip of x, which has so many pixels left. A short strip repeats its last pixel. */
INLINE void list_pixels(strip_lines *s, const void *x, cursor *at, int64_t left, int64_t steps, const int paired) {
    const int group = STRIP << paired; /* lines of BLOCK steps */
    const void *pixel = x;
    s->count = left > 0 ? steps / BLOCK * group : 0;
    s->fetched = 0;
    for (int t = 0; t < STRIP; t++) {
        if (t < left) pixel = value_at(x, next_pixel(at), paired);
        s->line[t << paired] = pixel;
        if (paired) s->line[2 * t + 1] = value_at(pixel, at->area * BLOCK, 1);
    }
    for (int64_t k = group; k < s->count; k++) s->line[k] = (const float *)s->line[k - group] + at->area * BLOCK;
}

/* chain_blocks is the length of the chains of a sum over so many blocks of steps. They are as even as possible. */
static inline int64_t chain_blocks(int64_t blocks) {
    const int64_t chains = (blocks * BLOCK + MOST_CHANNELS - 1) / MOST_CHANNELS;
    return (blocks + chains - 1) / chains;
}

INLINE void data_product(void *const *p, const int64_t *n, const int paired) {
    const geometry *g = p[5];
    const int back = n[1] == BACKWARD_DATA;
    const int64_t area = g->height * g->width, pixels = n[0] * area, lo = n[3], hi = n[4];
    const int64_t reads = back ? g->out : g->in, writes = back ? g->in : g->out, steps = reads >> paired;
    const int64_t chain = chain_blocks(steps / BLOCK) * BLOCK;
    float *strip = p[4], *panels = strip + MOST_PIXELS * BLOCK;
    strip_lines next;
    for (int64_t step = 0; step < steps; step += chain) {
        const int64_t r = step << paired;
        const void *x = value_at(p[0], r * area, paired);
        const float *bias = r ? NULL : p[2];
        float *spare = panels + MOST_WRITTEN * MOST_CHANNELS;
        strip_job s = {strip, at_most(steps - step, chain), area * BLOCK, .first = r == 0, .last = step + chain >= steps, .relu = g->relu};
        cursor from = {0, 0, area, reads}, to = {0, 0, area, writes};
        pack_weights(panels, p[1], g->in, back, r, s.steps, lo, hi, paired);
        list_pixels(&next, x, &from, pixels, s.steps, paired);
        for (int64_t left = pixels; left > 0; left -= STRIP) {
            pack_strip(strip, &next, paired);
            list_pixels(&next, x, &from, left - STRIP, s.steps, paired);
            for (int t = 0; t < STRIP; t++) s.to[t] = t < left ? next_pixel(&to) : s.to[t - 1];
            for (int64_t c = lo, vectors; c < hi; c += vectors * BLOCK) {
                void *y = value_at(p[3], c * area, paired);
                const float *panel = panels + (c - lo) * s.steps;
                vectors = vectors_of((hi - c) / BLOCK);
                if (vectors == 2) data_tile(&s, y, spare, panel, bias ? bias + c : NULL, &next, 2, paired);
                else data_tile(&s, y, spare, panel, bias ? bias + c : NULL, &next, TILE_VECTORS, paired);
                if (paired && chain < steps) spare += STRIP * vectors * BLOCK; /* The next chain adds to this tile. */
            }
        }
    }
}

/* matmul is batched for a layer of one pixel. It writes at most MOST_WRITTEN channels. */
static void matmul(void *const *p, const int64_t *n) {
    if (((const geometry *)p[5])->paired) data_product(p, n, 1);
    else data_product(p, n, 0);
}

/*
 * Backward to the weights.
 */

/* list_block lists a block of channels, which begins at x, of count pixels. Zeros fill the chain up to so many steps. */
INLINE void list_block(strip_lines *s, const void *x, const int64_t *offsets, int64_t count, int64_t steps, const int paired) {
    s->count = steps << paired;
    s->fetched = 0;
    for (int64_t k = 0; k < count; k++) s->line[k] = value_at(x, offsets[k], paired);
    for (int64_t k = count; k < s->count; k++) s->line[k] = zeros;
}

/* pack_inputs packs the channels [lo, hi) of a chain of pixels. */
INLINE void pack_inputs(float *panels, const void *x, int64_t area, const int64_t *offsets, int64_t count, int64_t steps, int64_t lo, int64_t hi,
        const int paired) {
    for (int64_t c = lo, width; c < hi; c += width) {
        width = vectors_of((hi - c) / BLOCK) * BLOCK;
        for (int64_t j = 0; j < width; j += BLOCK) {
            float *block = panels + (c - lo) * steps + j;
            pack_block(block, width, value_at(x, (c + j) * area, paired), offsets, count, paired);
            for (int64_t k = (count + paired) >> paired; k < steps; k++) store_f32(block + k * width, (V){0});
        }
    }
}

/* The inputs of the next chain, which are prefetched between the tiles of the current one: a share of their cache lines at a time.
 * That pays only in bfloat16, whose products leave half as much time for each value. */
typedef struct {
    int64_t offsets[2 * MOST_PIXELS], count; /* of its pixels */
    int64_t block, blocks, block_size;       /* the current block of channels, the end of the blocks, and the values of one */
    int64_t pixel, step, share;              /* the current pixel, the pixels of a cache line, and the lines for each tile */
} next_chain;

INLINE void prefetch_share(next_chain *s, const uint16_t *x) {
    for (int64_t k = 0; k < s->share && s->block < s->blocks; k++) {
        __builtin_prefetch(x + s->block * s->block_size + s->offsets[s->pixel], 0, 2);
        s->pixel += s->step;
        if (s->pixel < s->count) continue;
        s->pixel = 0;
        s->block++;
    }
}

/* begin_prefetch makes s the count pixels from the pair number first on, in the channels [lo, hi), for so many tiles. */
INLINE void begin_prefetch(next_chain *s, const pairing *q, int64_t first, int64_t count, int64_t lo, int64_t hi, int64_t tiles) {
    list_end(s->offsets, q, &q->in, first, count);
    s->count = count;
    s->block = lo / BLOCK;
    s->blocks = hi / BLOCK;
    s->block_size = q->in.block;
    s->pixel = 0;
    s->step = q->in.pixel == BLOCK ? 2 : 1;
    s->share = (count / s->step * (s->blocks - s->block) + tiles - 1) / tiles;
}

INLINE void weight_product(void *const *p, const int64_t *n, const int paired) {
    const geometry *g = p[5];
    const pairing q = pairs_of_tap(g, n[0], 0);
    const int64_t area = g->out_height * g->out_width, pixels = n[0] * area, lo = n[1], hi = n[5];
    const int64_t tiles = (n[4] - n[3]) / STRIP * (((hi - lo) / BLOCK + TILE_VECTORS - 1) / TILE_VECTORS); /* of a chain */
    const int64_t most = MOST_PIXELS << paired, group = BLOCK << paired; /* pixels of a chain, and of BLOCK steps */
    const int64_t chains = (pixels + most - 1) / most, chain = (pixels + chains * group - 1) / (chains * group) * group;
    float *strip = p[4], *panels = strip + MOST_PIXELS * BLOCK;
    next_chain inputs;
    strip_lines next;
    int64_t dw_lines[STRIP];
    for (int t = 0; t < STRIP; t++) dw_lines[t] = t * g->in;
    for (int64_t first = 0; first < pixels; first += chain) {
        const int64_t count = at_most(pixels - first, chain), steps = (count + group - 1) / group * BLOCK;
        int64_t offsets[2 * MOST_PIXELS];
        list_end(offsets, &q, &q.in, first, count);
        pack_inputs(panels, p[0], g->height * g->width, offsets, count, steps, lo, hi, paired);
        if (paired) begin_prefetch(&inputs, &q, first + count, at_most(pixels - first - count, chain), lo, hi, tiles);
        list_end(offsets, &q, &q.out, first, count);
        list_block(&next, value_at(p[3], n[3] * area, paired), offsets, count, steps, paired);
        for (int64_t o = n[3]; o < n[4]; o += BLOCK) {
            pack_strip(strip, &next, paired);
            if (o + BLOCK < n[4]) list_block(&next, value_at(p[3], (o + BLOCK) * area, paired), offsets, count, steps, paired);
            for (int64_t c = lo, vectors; c < hi; c += vectors * BLOCK) {
                vectors = vectors_of((hi - c) / BLOCK);
                for (int half = 0; half < BLOCK; half += STRIP) {
                    const tile_place to = {(float *)p[1] + (o + half) * g->in + c, dw_lines, BLOCK, NULL};
                    const float *panel = panels + (c - lo) * steps;
                    if (paired) prefetch_share(&inputs, p[0]);
                    if (vectors == 2) multiply_tile(to, strip + half, panel, steps / BLOCK, &next, 1, BLOCK, 2, paired);
                    else multiply_tile(to, strip + half, panel, steps / BLOCK, &next, 1, BLOCK, TILE_VECTORS, paired);
                }
            }
        }
    }
}

/* matmul_weights is batched_weights for a layer of one pixel without padding. It takes the input channels [n[1], n[5]), at most MOST_WRITTEN. */
static void matmul_weights(void *const *p, const int64_t *n) {
    if (((const geometry *)p[5])->paired) weight_product(p, n, 1);
    else weight_product(p, n, 0);
}

/* matmul_scratch is batched_scratch for these kernels. The last strip of a call may be short. */
static void matmul_scratch(void *const *p, const int64_t *n) {
    *(int64_t *)p[0] = (MOST_PIXELS * BLOCK + MOST_WRITTEN * (MOST_CHANNELS + STRIP) + n[0] + n[1]) * sizeof(float);
}

#undef EACH_LINE
#undef MULTIPLY
#undef TERM
#undef SUMS
#undef EACH_VECTOR
#undef FETCH
#undef ADD_OLD
#undef ADD_BIAS
#undef WRITE
#undef FIND_LINE
#undef ADD_OLD_LINE
#undef ADD_BIAS_LINE
#undef WRITE_LINE
#undef UNROLLED
#undef INLINE
