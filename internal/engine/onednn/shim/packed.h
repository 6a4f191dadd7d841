/*
 * The forward pass of convolutions whose weights do not change, for AVX-512. Input channels are multiples of 16, and output channels of 32.
 * Included once by kernels.c, after matmul.h.
 *
 * The weights are packed once, in the order in which they are read. The windows of a chunk of pixels are gathered into strips, so that any
 * convolution is a matrix product. A tile is the sums of a strip and a panel of output channels. It is tall and narrow: each weight then
 * serves so many pixels that the next ones arrive from memory in the meantime, even for a single image.
 *
 * A sum goes over groups, which are a block of input channels at one tap, in chains as in matmul.h. Its bits do not depend on how
 * pixels and channels are divided among calls. In single precision, a layer of one pixel has the bits of matmul.h. In bfloat16, a step
 * takes two adjacent channels (pairs.h).
 */

#define UNROLLED _Pragma("GCC unroll 16")
#define INLINE static inline __attribute__((always_inline))

enum {
    TILE_PIXELS = 14,          /* their sums fill the registers; half as many still keep the multipliers busy */
    TILE_CHANNELS = 2 * BLOCK, /* of a panel */
    MOST_TAPS = 9,
    CHUNK_BYTES = 192 << 10, /* of strips, which stay in the second cache */
    FEWEST_TILES = 4,        /* of a chunk, even if its strips are then larger */
    MOST_TILES = 16,
};

static inline int64_t groups_of_sum(const geometry *g) { return g->in / BLOCK * g->kernel_height * g->kernel_width; }

/* strip_bytes is the size of the windows of a tile's pixels. */
static inline int64_t strip_bytes(const geometry *g) { return groups_of_sum(g) * TILE_PIXELS * sizeof(V) >> g->paired; }

static inline int64_t tiles_of_chunk(const geometry *g) {
    const int64_t tiles = at_most(CHUNK_BYTES / strip_bytes(g), MOST_TILES);
    return tiles < FEWEST_TILES ? FEWEST_TILES : tiles;
}

/* packed_weights packs the plain weights p[0] to p[1], [panel][group][step][TILE_CHANNELS]. If p[2] is given, it has a factor for each
 * output channel. p[3] is the geometry. */
static void packed_weights(void *const *p, const int64_t *n) {
    const geometry *g = p[3];
    const int64_t taps = g->kernel_height * g->kernel_width, size = g->in * taps;
    (void)n;
    for (int64_t o = 0; o < g->out; o += BLOCK) {
        const float *w = (const float *)p[0] + o * size;
        const V factor = p[2] ? get((const float *)p[2] + o) : (V){0} + 1;
        float *to = (float *)p[1] + (o / TILE_CHANNELS * TILE_CHANNELS * size >> g->paired) + o % TILE_CHANNELS;
        for (int64_t first = 0; first < size; first += BLOCK * taps) {
            V terms[BLOCK * MOST_TAPS]; /* [channel][tap] */
            for (int64_t e = 0; e < BLOCK * taps; e += BLOCK) {
                V v[BLOCK];
                UNROLLED for (int l = 0; l < BLOCK; l++) v[l] = get(w + l * size + first + e);
                turn(v);
                UNROLLED for (int l = 0; l < BLOCK; l++) terms[e + l] = v[l] * factor;
            }
            for (int64_t tap = 0; tap < taps; tap++)
                for (const V *term = terms + tap; term < terms + BLOCK * taps; term += taps << g->paired, to += TILE_CHANNELS)
                    store_f32(to, g->paired ? round_pairs(term[0], term[taps]) : term[0]);
        }
    }
}

/* The pixels of a chunk, as offsets in the first block of channels. The last tile is filled up with the last pixel. */
typedef struct {
    int64_t count;
    int64_t from[MOST_TAPS][MOST_TILES * TILE_PIXELS]; /* in the input; negative in the padding */
    int64_t to[MOST_TILES * TILE_PIXELS];              /* in the output */
} chunk;

/* list_chunk lists count pixels, from the one with the number first on. The numbers go through all rows. */
static void list_chunk(chunk *c, const geometry *g, int64_t first, int64_t count) {
    const int64_t area = g->out_height * g->out_width;
    int64_t row = first / area, y = first % area / g->out_width, x = first % g->out_width;
    c->count = count;
    for (int64_t k = 0; k < count || k % TILE_PIXELS; k++) {
        const int64_t top = y * g->stride - g->pad, left = x * g->stride - g->pad, image = row * g->in * g->height * g->width;
        int64_t tap = 0;
        c->to[k] = row * g->out * area + (y * g->out_width + x) * BLOCK;
        for (int64_t i = top; i < top + g->kernel_height; i++)
            for (int64_t j = left; j < left + g->kernel_width; j++)
                c->from[tap++][k] = i < 0 || i >= g->height || j < 0 || j >= g->width ? -1 : image + (i * g->width + j) * BLOCK;
        if (k + 1 >= count || ++x < g->out_width) continue;
        x = 0;
        if (++y < g->out_height) continue;
        y = 0;
        row++;
    }
}

/* gather copies the windows of a chunk from x to strips, [tile][group][TILE_PIXELS][BLOCK]. */
INLINE void gather(char *strips, const void *x, const chunk *c, const geometry *g, const int paired) {
    const int64_t taps = g->kernel_height * g->kernel_width, apart = strip_bytes(g), size = sizeof(V) >> paired, count = c->count;
    for (int64_t channel = 0; channel < g->in; channel += BLOCK) {
        const void *block = value_at(x, channel * g->height * g->width, paired);
        for (int64_t tap = 0; tap < taps; tap++, strips += TILE_PIXELS * size) {
            char *group = strips;
            for (const int64_t *from = c->from[tap]; from < c->from[tap] + count; from += TILE_PIXELS, group += apart)
                UNROLLED for (int t = 0; t < TILE_PIXELS; t++)
                    memcpy(group + t * size, from[t] < 0 ? zeros : value_at(block, from[t], paired), size);
        }
    }
}

/* A chain at work on a tile. */
typedef struct {
    const float *strip, *panel;
    int64_t groups;
    const V *earlier; /* the sums of the earlier chains; NULL for the first, which adds the bias */
    V *sums;          /* receives the sums; NULL for the last chain, which writes y */
    const float *bias;
    const void *other; /* is added to y, if given */
    void *y;
    const int64_t *to; /* the offsets of the pixels in y and other */
    int64_t y_block, relu;
    const float *ahead; /* weights that are needed later */
    int64_t lines;      /* the cache lines of them that each group prefetches */
} tile_job;

#define EACH_SUM UNROLLED for (int t = 0; t < pixels; t++) UNROLLED for (int v = 0; v < 2; v++)

/* through_tile computes the first pixels of a tile. It reads all of other before it writes, so a pixel may be listed twice. */
INLINE void through_tile(const tile_job *s, const int pixels, const int paired) {
    const int steps = BLOCK >> paired;
    V sums[TILE_PIXELS][2] = {0};
    const float *x = s->strip, *w = s->panel, *ahead = s->ahead;
    for (int64_t group = 0; group < s->groups; group++, x += (TILE_PIXELS - 1) * steps) {
        for (int64_t k = 0; k < s->lines; k++, ahead += CACHE_LINE) __builtin_prefetch(ahead, 0, 2);
#pragma GCC unroll 2
        for (int k = 0; k < steps; k++, x++, w += TILE_CHANNELS) {
            const V left = load_f32(w), right = load_f32(w + BLOCK);
            __builtin_prefetch(x - k + TILE_PIXELS * steps + k * CACHE_LINE); /* of the next group */
            UNROLLED for (int t = 0; t < pixels; t++) {
                if (t % 4 == 1) { /* This saves instructions and costs loads, so only some pixels do it. */
                    ACCUMULATE_FROM(sums[t][0], x[t * steps], left, paired);
                    ACCUMULATE_FROM(sums[t][1], x[t * steps], right, paired);
                    continue;
                }
                const V factor = x[t * steps] - (V){0};
                ACCUMULATE(sums[t][0], factor, left, paired);
                ACCUMULATE(sums[t][1], factor, right, paired);
            }
        }
    }
    const tile_job j = *s;
    if (j.earlier) {
        EACH_SUM sums[t][v] += j.earlier[2 * t + v];
    } else {
        EACH_SUM sums[t][v] += get(j.bias + v * BLOCK);
    }
    if (j.sums) {
        EACH_SUM j.sums[2 * t + v] = sums[t][v];
        return;
    }
    if (j.other) EACH_SUM {
        const void *from = value_at(value_at(j.other, v * j.y_block, paired), j.to[t], paired);
        sums[t][v] += paired ? load_bf16(from) : load_f32(from);
    }
    if (j.relu) EACH_SUM sums[t][v] = larger(sums[t][v], (V){0});
    EACH_SUM {
        void *to = value_at(value_at(j.y, v * j.y_block, paired), j.to[t], paired);
        if (paired) store_rounded(to, sums[t][v]);
        else store_f32(to, sums[t][v]);
    }
}

#define TILE_KERNEL(name, pixels, paired) \
    static __attribute__((noinline)) void name(const tile_job *s) { through_tile(s, pixels, paired); }
TILE_KERNEL(whole_single, TILE_PIXELS, 0)
TILE_KERNEL(half_single, TILE_PIXELS / 2, 0)
TILE_KERNEL(whole_paired, TILE_PIXELS, 1)
TILE_KERNEL(half_paired, TILE_PIXELS / 2, 1)

/* prefetch_output prefetches where a tile is written, and what is added to it. */
INLINE void prefetch_output(const tile_job *s, const int paired) {
    for (int t = 0; t < TILE_PIXELS; t += 1 + paired)
        for (int v = 0; v < 2; v++) {
            const int64_t at = s->to[t] + v * s->y_block;
            __builtin_prefetch(value_at(s->y, at, paired), 0, 2);
            if (s->other && s->other != s->y) __builtin_prefetch(value_at(s->other, at, paired), 0, 2);
        }
}

/* through_panel computes a panel of channels for all tiles of a chunk, and moves s->panel to the next panel. The tiles of a chain take
 * turns to prefetch the weights of the next chain. sums is scratch for the sums of the tiles. */
INLINE void through_panel(tile_job *s, const chunk *c, const char *strips, V *sums, const geometry *g, const int paired) {
    const int64_t groups = groups_of_sum(g), chain = chain_blocks(groups), steps = BLOCK >> paired;
    const int64_t tiles = (c->count + TILE_PIXELS - 1) / TILE_PIXELS, apart = strip_bytes(g);
    s->lines = (2 * steps + tiles - 1) / tiles;
    for (int64_t group = 0; group < groups; group += chain) {
        s->groups = at_most(groups - group, chain);
        const float *next = s->panel + s->groups * steps * TILE_CHANNELS;
        for (int64_t tile = 0; tile < tiles; tile++) {
            V *own = sums + 2 * tile * TILE_PIXELS;
            s->strip = (const float *)(strips + tile * apart) + group * TILE_PIXELS * steps;
            s->earlier = group ? own : NULL;
            s->sums = group + chain < groups ? own : NULL;
            s->to = c->to + tile * TILE_PIXELS;
            s->ahead = next + tile * s->groups * s->lines * CACHE_LINE;
            if (!s->sums) prefetch_output(s, paired);
            if (c->count - tile * TILE_PIXELS > TILE_PIXELS / 2) (paired ? whole_paired : whole_single)(s);
            else (paired ? half_paired : half_single)(s);
        }
        s->panel = next;
    }
}

INLINE void packed_product(void *const *p, const int64_t *n, const int paired) {
    const geometry *g = p[5];
    const int64_t area = g->out_height * g->out_width, most = tiles_of_chunk(g);
    V *sums = p[4];
    char *strips = (char *)(sums + 2 * MOST_TILES * TILE_PIXELS);
    chunk c;
    for (int64_t first = n[0]; first < n[1]; first += c.count) {
        /* The remaining tiles are shared evenly among as few chunks as possible. */
        const int64_t tiles = (n[1] - first + TILE_PIXELS - 1) / TILE_PIXELS, chunks = (tiles + most - 1) / most;
        list_chunk(&c, g, first, at_most(n[1] - first, (tiles + chunks - 1) / chunks * TILE_PIXELS));
        gather(strips, p[0], &c, g, paired);
        tile_job s = {.panel = value_at(p[1], n[2] * groups_of_sum(g) * BLOCK, paired), .y_block = area * BLOCK, .relu = g->relu};
        for (int64_t o = n[2]; o < n[3]; o += TILE_CHANNELS) {
            s.bias = p[2] ? (const float *)p[2] + o : (const float *)zeros;
            s.y = value_at(p[3], o * area, paired);
            s.other = p[6] ? value_at(p[6], o * area, paired) : NULL;
            through_panel(&s, &c, strips, sums, g, paired);
        }
    }
}

/* packed writes the pixels [n[0], n[1]) and the channels [n[2], n[3]) of p[3], from p[0], the weights p[1] of packed_weights and the bias
 * p[2], if given. p[4] is scratch, and p[5] the geometry. If p[6] is given, it is added before the ReLU; it may be p[3]. */
static void packed(void *const *p, const int64_t *n) {
    if (((const geometry *)p[5])->paired) packed_product(p, n, 1);
    else packed_product(p, n, 0);
}

/* packed_scratch writes to p[0] the bytes of scratch for the geometry at the address n[0]. */
static void packed_scratch(void *const *p, const int64_t *n) {
    const geometry *g = (const geometry *)n[0];
    *(int64_t *)p[0] = 2 * MOST_TILES * TILE_PIXELS * sizeof(V) + tiles_of_chunk(g) * strip_bytes(g);
}

#undef EACH_SUM
#undef TILE_KERNEL
#undef UNROLLED
#undef INLINE
