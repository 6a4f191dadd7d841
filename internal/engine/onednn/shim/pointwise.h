/*
 * Convolutions of one pixel with stride 1, which are products of matrices, for AVX2 and single precision. Channels are
 * multiples of 16. Included once by kernels.c.
 *
 * oneDNN takes one row of the batch at a time, which leaves registers empty where a row has few pixels, and waits for
 * weights that are not in the cache. These kernels take the pixels of all rows together, and ask for memory ahead. They
 * add in the order in which oneDNN does, so that a run has the same bits with either (TestPointwiseHasTheBitsOfOneDNN):
 * a sum is cut into chains of products, and the chains are added one after the other.
 */

#define UNROLLED _Pragma("GCC unroll 12")
#define INLINE static inline __attribute__((always_inline))

enum {
    CHAIN = 128,      /* channels of a chain of the forward, and pixels of one of the gradient by weights */
    BACK_CHAIN = 64,  /* channels of a chain of the gradient by the input */
    LAST_CHAIN = 192, /* fewer pixels than these at the end of a row are one chain */
    DEPTH = 256,      /* channels or pixels whose panel stays in the first cache */
    HEIGHT = 264,     /* pixels whose DEPTH channels stay in the second: all tokens of a ViT/14 at 224 pixels */
    PIXELS = 6,       /* with two blocks of channels, their sums fill the registers */
    LINE = 16,        /* floats of a line of the cache */
};

static inline int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

/* pointwise_pack: plain weights p[0] to p[1], [DEPTH channels read][2 blocks written][channel read][2 blocks]. n is a
 * geometry. */
static void pointwise_pack(void *const *p, const int64_t *n) {
    const geometry *g = (const geometry *)n;
    const int back = g->direction == BACKWARD_DATA;
    const int64_t ins = g->in, outs = g->out, reads = back ? outs : ins, writes = back ? ins : outs;
    for (int64_t o = 0; o < outs; o += BLOCK)
        for (int64_t i = 0; i < ins; i += BLOCK) {
            const int64_t r = back ? o : i, w = back ? i : o, first = r - r % DEPTH, half = w & BLOCK;
            float *to = (float *)p[1] + first * writes + (w - half) * least(DEPTH, reads - first) + (r - first) * 2 * BLOCK + half;
            V v[BLOCK];
            UNROLLED for (int l = 0; l < BLOCK; l++) v[l] = get((const float *)p[0] + (o + l) * ins + i);
            if (!back) turn(v);
            UNROLLED for (int l = 0; l < BLOCK; l++) store_f32(to + l * 2 * BLOCK, v[l]);
        }
}

/* A panel of weights at work. */
typedef struct {
    const float *w, *ahead; /* [channel][2 blocks]; what of the next panel is yet to be asked for */
    const float *start;     /* what sums begin with, or NULL if they go on from y */
    float *y;
    int64_t depth, chain, apart; /* apart: from a block of y to the next */
    int64_t stride;              /* by which ahead moves for a block of channels */
    int relu;
} panel;

/* multiply adds the products of count pixels x, [block][pixel][BLOCK], and a panel to the places at of its y. */
INLINE void multiply(panel *q, const float *x, const int64_t *at, const int count) {
    const float *w = q->w, *start = q->start, *ahead = q->ahead;
    const int64_t stride = q->stride;
    UNROLLED for (int t = 0; t < count; t++) __builtin_prefetch(q->y + at[t]), __builtin_prefetch(q->y + at[t] + q->apart);
    for (int64_t left = q->depth; left > 0; left -= q->chain, start = NULL) {
        V a[PIXELS], b[PIXELS];
        UNROLLED for (int t = 0; t < count; t++) a[t] = start ? get(start) : (V){0}, b[t] = start ? get(start + BLOCK) : (V){0};
        const float *const end = w + least(left, q->chain) * 2 * BLOCK;
        do {
            __builtin_prefetch(ahead, 0, 2), __builtin_prefetch(ahead + LINE, 0, 2);
            UNROLLED for (int l = 0; l < BLOCK; l++, w += 2 * BLOCK) {
                const V u = load_f32(w), v = load_f32(w + BLOCK);
                UNROLLED for (int t = 0; t < count; t++) {
                    V s; /* a[t] += s u, b[t] += s v. The sums fill the registers, and GCC would move them from one to another. */
                    __asm__ volatile("vbroadcastss %3, %2; vfmadd231ps %4, %2, %0; vfmadd231ps %5, %2, %1"
                            : "+x"(a[t]), "+x"(b[t]), "=&x"(s) : "m"(x[t * BLOCK + l]), "x"(u), "x"(v));
                }
            }
            x += count * BLOCK, ahead += stride;
        } while (w < end);
        UNROLLED for (int t = 0; t < count; t++) {
            float *y = q->y + at[t];
            if (!start) a[t] += load_f32(y), b[t] += load_f32(y + q->apart);
            store_f32(y, a[t]), store_f32(y + q->apart, b[t]);
        }
    }
    for (int t = 0; q->relu && t < 2 * count; t++) {
        float *y = q->y + at[t / 2] + t % 2 * q->apart;
        store_f32(y, positive(load_f32(y)));
    }
    q->ahead = ahead;
}

/* through takes groups of pixels through a panel; group i begins with the pixel bounds[i]. */
static __attribute__((noinline)) void through(panel q, const float *x, const int64_t *at, const int *bounds, int groups) {
    for (int i = 0; i < groups; i++) switch (bounds[i + 1] - bounds[i]) {
#define OF(count) case count: multiply(&q, x + bounds[i] * q.depth, at + bounds[i], count); break;
            OF(1) OF(2) OF(3) OF(4) OF(5) OF(6)
#undef OF
        }
}

/* pointwise_range is pointwise for the channels [lo, hi) of what it writes. */
static void pointwise_range(void *const *p, const geometry *g, int64_t lo, int64_t hi) {
    static const float zeros[2 * BLOCK];
    const int back = g->direction == BACKWARD_DATA;
    const int64_t reads = back ? g->out : g->in, writes = back ? g->in : g->out, area = g->height * g->width;
    const int64_t all = g->rows * area, parts = (all + HEIGHT - 1) / HEIGHT;
    const float *x = p[0], *bias = p[2];
    for (int64_t part = 0; part < parts; part++) {
        const int64_t first = all * part / parts;
        const int count = all * (part + 1) / parts - first, groups = (count + PIXELS - 1) / PIXELS;
        int64_t from[HEIGHT], to[HEIGHT];
        int bounds[HEIGHT / PIXELS + 1];
        for (int i = 0; i <= groups; i++) bounds[i] = i * (count / groups) + least(i, count % groups);
        for (int t = 0; t < count; t++) {
            const int64_t row = (first + t) / area, pixel = (first + t) % area;
            from[t] = row * reads * area + pixel * BLOCK, to[t] = row * writes * area + pixel * BLOCK;
        }
        panel q = {.chain = back ? BACK_CHAIN : CHAIN, .apart = area * BLOCK, .stride = (BLOCK * LINE + groups - 1) / groups};
        for (int64_t r = 0; r < reads; r += DEPTH) {
            q.depth = least(DEPTH, reads - r), q.relu = g->relu && r + DEPTH >= reads;
            for (int64_t k = 0; k < q.depth; k += BLOCK)
                for (int i = 0; i < groups; i++) {
                    float *near = (float *)p[4] + bounds[i] * q.depth + k * (bounds[i + 1] - bounds[i]);
                    for (int t = bounds[i]; t < bounds[i + 1]; t++, near += BLOCK) store_f32(near, load_f32(x + from[t] + (r + k) * area));
                }
            q.w = (const float *)p[1] + r * writes + lo * q.depth;
            for (int64_t w = lo; w < hi; w += 2 * BLOCK, q.w = q.ahead) {
                q.ahead = q.w + q.depth * 2 * BLOCK;
                q.y = (float *)p[3] + w * area, q.start = r ? NULL : bias ? bias + w : zeros;
                through(q, p[4], to, bounds, groups);
            }
        }
    }
}

/* pointwise: y p[3] from x p[0], the weights p[1] as pointwise_pack makes them and the bias p[2], if given; or x from y for
 * BACKWARD_DATA. p[4] is scratch. n is a geometry. */
static void pointwise(void *const *p, const int64_t *n) {
    const geometry *g = (const geometry *)n;
    pointwise_range(p, g, 0, g->direction == BACKWARD_DATA ? g->in : g->out);
}

/* pointwise_part: the channels [n[4], n[5]) of one row of y. p as above. n = input channels, output channels, pixels, ReLU, ... */
static void pointwise_part(void *const *p, const int64_t *n) {
    const geometry g = {.direction = FORWARD, .rows = 1, .in = n[0], .out = n[1], .height = n[2], .width = 1, .relu = n[3]};
    pointwise_range(p, &g, n[4], n[5]);
}

/*
 * The gradient by the weights. Rows are cut into pieces; the chains of a piece are added up, and then the pieces. A tile of
 * the gradient has OUTS output channels and up to INS blocks of input channels.
 */
enum { OUTS = 4, INS = 3, TILE_FLOATS = OUTS * INS * BLOCK };

typedef struct {
    int32_t row, pixel, count;
    uint8_t opens, closes, later; /* its piece; later: that is not the first */
} chain;

/* add_pixel adds the products of a pixel's blocks x, which are so far apart, and of its OUTS values dy to a tile. */
INLINE void add_pixel(V *s, const float *x, int64_t apart, const float *dy, const int blocks) {
    V v[INS];
    UNROLLED for (int i = 0; i < blocks; i++) v[i] = load_f32(x + i * apart);
    UNROLLED for (int i = 0; i < blocks; i++) __asm__("" : "+x"(v[i])); /* loaded once */
    UNROLLED for (int k = 0; k < OUTS * blocks; k++) s[k] += dy[k / blocks] * v[k % blocks];
}

/* outers is outer of winograd.h for several blocks of d, which are d_apart and have their sums u_apart. */
INLINE void outers(float *u, int64_t u_apart, const float *v, const float *d, int64_t d_apart, int64_t count, int first, const int blocks) {
    for (int o = 0; o < BLOCK; o += OUTS, u += OUTS * BLOCK) {
        V s[OUTS * INS];
        UNROLLED for (int k = 0; k < OUTS * blocks; k++) s[k] = first ? (V){0} : load_f32(u + k % blocks * u_apart + k / blocks * BLOCK);
        for (int64_t t = 0; t < count; t++) add_pixel(s, d + t * BLOCK, d_apart, v + t * BLOCK + o, blocks);
        UNROLLED for (int k = 0; k < OUTS * blocks; k++) store_f32(u + k % blocks * u_apart + k / blocks * BLOCK, s[k]);
    }
}

/* tile_of adds chains to the sums of a tile: those of the piece, and behind them those of all pieces. x is
 * [pixel][blocks][BLOCK], dy [pixel][BLOCK]. */
INLINE void tile_of(float *sums, const float *x, const float *dy, const chain *c, const chain *end, const int blocks) {
    for (; c < end; c++) {
        V s[OUTS * INS];
        UNROLLED for (int k = 0; k < OUTS * blocks; k++) s[k] = (V){0};
        const float *const last = dy + c->count * BLOCK;
        do {
            add_pixel(s, x, BLOCK, dy, blocks);
            x += blocks * BLOCK, dy += BLOCK;
        } while (dy < last);
        float *to = sums + c->closes * TILE_FLOATS;
        if (!c->opens) UNROLLED for (int k = 0; k < OUTS * blocks; k++) s[k] += load_f32(sums + k * BLOCK);
        if (c->closes && c->later) UNROLLED for (int k = 0; k < OUTS * blocks; k++) s[k] += load_f32(to + k * BLOCK);
        UNROLLED for (int k = 0; k < OUTS * blocks; k++) store_f32(to + k * BLOCK, s[k]);
    }
}

/* full_tile_of is tile_of for INS blocks, whose loop needs all 16 registers. Inlined into add_chains, gcc 16 keeps one of its sums in
 * memory, which halves the speed. */
static __attribute__((noinline)) void full_tile_of(float *sums, const float *x, const float *dy, const chain *c, const chain *end) {
    tile_of(sums, x, dy, c, end, INS);
}

/* tile_of_vectors is tile_of for rows of one pixel, as in a head, and INS blocks. Each product is then a chain, so a piece's sums
 * can stay in registers. A product is rounded before it is added, which the assembly keeps the compiler from fusing. */
static __attribute__((noinline)) void tile_of_vectors(float *sums, const float *x, const float *dy, const chain *c, const chain *end) {
    while (c < end) {
        V s[OUTS * INS] = {0};
        if (!c->opens) UNROLLED for (int k = 0; k < OUTS * INS; k++) s[k] = load_f32(sums + k * BLOCK);
        do {
            const V u = load_f32(x), v = load_f32(x + BLOCK);
            UNROLLED for (int o = 0; o < OUTS; o++) {
                V by, product;
                __asm__ volatile("vbroadcastss %5, %3; vmulps %6, %3, %4; vaddps %4, %0, %0; vmulps %7, %3, %4; vaddps %4, %1, %1\n"
                                 "vmulps %8, %3, %4; vaddps %4, %2, %2"
                                 : "+x"(s[o * INS]), "+x"(s[o * INS + 1]), "+x"(s[o * INS + 2]), "=&x"(by), "=&x"(product)
                                 : "m"(dy[o]), "x"(u), "x"(v), "m"(*(const V *)(x + 2 * BLOCK)));
            }
            x += INS * BLOCK;
            dy += BLOCK;
        } while (!c++->closes && c < end);
        float *to = sums + c[-1].closes * TILE_FLOATS;
        if (c[-1].closes && c[-1].later) UNROLLED for (int k = 0; k < OUTS * INS; k++) s[k] += load_f32(to + k * BLOCK);
        UNROLLED for (int k = 0; k < OUTS * INS; k++) store_f32(to + k * BLOCK, s[k]);
    }
}

/* collect copies the pixels of chains from a block of x, whose rows are size floats long, to places a stride apart. */
static void collect(float *to, int64_t stride, const float *x, int64_t size, const chain *c, const chain *end) {
    for (; c < end; c++)
        for (int64_t t = c->pixel; t < c->pixel + c->count; t++, to += stride) store_f32(to, load_f32(x + c->row * size + t * BLOCK));
}

/* bias_of does for a block of the bias what tile_of does. A piece is one chain here. */
static void bias_of(V sums[2], const float *dy, const chain *c, const chain *end) {
    for (; c < end; c++) {
        V s = c->opens ? (V){0} : sums[0];
        for (int t = 0; t < c->count; t++, dy += BLOCK) s += load_f32(dy);
        sums[c->closes] = c->closes && c->later ? sums[1] + s : s;
    }
}

/* The scratch of pointwise_weights. */
typedef struct {
    float *x, *dy, *biases, *tiles, *end;
} desk;

static desk desk_in(float *at, int64_t ins, int64_t outs) {
    desk d = {.x = at, .dy = at + DEPTH * INS * BLOCK};
    d.biases = d.dy + DEPTH * outs;
    d.tiles = d.biases + 2 * outs;
    d.end = d.tiles + 2 * outs * (ins + INS * BLOCK);
    return d;
}

/* add_chains adds chains of so many pixels to all tiles. p and n are those of pointwise_weights. */
static __attribute__((noinline)) void add_chains(desk d, const chain *c, const chain *end, int64_t pixels, void *const *p, const int64_t *n) {
    const int64_t area = n[2], ins = n[3], outs = n[6] - n[5];
    const float *x = p[0], *dy = (const float *)p[1] + n[5] * area;
    int64_t lines[DEPTH], count = 0; /* of the cache, in a block of x */
    int closes = 0;
    for (const chain *k = c; k < end; closes |= k++->closes)
        for (int t = 0; t < k->count; t += LINE / BLOCK) lines[count++] = k->row * ins * area + (k->pixel + t) * BLOCK;
    for (int64_t o = 0; o < outs; o += BLOCK) {
        collect(d.dy + o * pixels, BLOCK, dy + o * area, n[4] * area, c, end);
        if (p[3]) bias_of((V *)(d.biases + 2 * o), d.dy + o * pixels, c, end);
    }
    const int64_t share = (count * OUTS + outs - 1) / outs;
    for (int64_t i = 0; i < ins; i += INS * BLOCK) {
        const int blocks = least(INS, (ins - i) / BLOCK);
        for (int b = 0; b < blocks; b++) collect(d.x + b * BLOCK, blocks * BLOCK, x + (i + b * BLOCK) * area, ins * area, c, end);
        for (int64_t o = 0, line = 0; o < outs; o += OUTS, d.tiles += 2 * TILE_FLOATS) {
            for (const int64_t last = least(line + share, count); line < last; line++)
                for (int b = INS; b < 2 * INS; b++) __builtin_prefetch(x + (i + b * BLOCK) * area + lines[line], 0, 2);
            for (int k = 0; k < (1 + closes) * TILE_FLOATS; k += LINE) __builtin_prefetch(d.tiles + 2 * TILE_FLOATS + k);
            const float *by = d.dy + (o - o % BLOCK) * pixels + o % BLOCK;
            if (blocks == 3 && area == 1) tile_of_vectors(d.tiles, d.x, by, c, end);
            else if (blocks == 3) full_tile_of(d.tiles, d.x, by, c, end);
            else if (blocks == 2) tile_of(d.tiles, d.x, by, c, end, 2);
            else tile_of(d.tiles, d.x, by, c, end, 1);
        }
    }
}

/* pointwise_weights adds the gradients of the output channels [n[5], n[6]) to the plain weights p[2] and to the bias p[3], if
 * given, from x p[0] and dy p[1]. p[4] is scratch. n = rows, pieces, pixels, input channels, output channels, ... */
static void pointwise_weights(void *const *p, const int64_t *n) {
    const int64_t rows = n[0], pieces = n[1], area = n[2], ins = n[3], outs = n[6] - n[5];
    const desk d = desk_in(p[4], ins, outs);
    chain chains[DEPTH], *end = chains;
    int64_t pixels = 0;
    for (int64_t piece = 0; piece < pieces; piece++)
        for (int64_t lo = rows * piece / pieces, hi = rows * (piece + 1) / pieces, row = lo; row < hi; row++)
            for (int64_t at = 0, count; at < area; at += count, pixels += count) {
                count = area - at < LAST_CHAIN ? area - at : CHAIN;
                if (pixels + count > DEPTH) add_chains(d, chains, end, pixels, p, n), end = chains, pixels = 0;
                *end++ = (chain){row, at, count, row == lo && at == 0, row == hi - 1 && at + count == area, piece > 0};
            }
    add_chains(d, chains, end, pixels, p, n);
    for (int64_t o = 0; o < outs; o++) {
        float *dw = (float *)p[2] + (n[5] + o) * ins;
        for (int64_t i = 0; i < ins; i += INS * BLOCK) {
            const int64_t width = least(INS * BLOCK, ins - i);
            const float *sum = d.tiles + 2 * i * outs + (o / OUTS * 2 + 1) * TILE_FLOATS + o % OUTS * width;
            for (int64_t k = 0; k < width; k += BLOCK) put(dw + i + k, get(dw + i + k) + load_f32(sum + k));
        }
        if (p[3]) ((float *)p[3])[n[5] + o] += d.biases[(o / BLOCK * 2 + 1) * BLOCK + o % BLOCK];
    }
}

/* pointwise_scratch writes to p[0] the bytes of scratch that suffice for pointwise, and for pointwise_weights with n[0] input
 * and n[1] output channels. */
static void pointwise_scratch(void *const *p, const int64_t *n) {
    const desk d = desk_in(p[0], n[0], n[1]);
    *(int64_t *)p[0] = (d.end - d.x > HEIGHT * DEPTH ? d.end - d.x : HEIGHT * DEPTH) * sizeof(float);
}

#undef UNROLLED
#undef INLINE
