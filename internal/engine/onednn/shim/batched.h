/*
 * Convolutions whose weights are larger than the activations of an image. Channels are multiples of 64.
 * Included once by kernels.c.
 *
 * oneDNN takes one image at a time, so it reads all weights for a few pixels, and it needs copies of the weights in its own
 * layouts. These kernels take the pixels of many images together and share the channels among threads. They read the plain
 * weights once per call, and add the weight gradient to the plain one.
 *
 * A convolution is a sum over taps. Each tap pairs input pixels with output pixels, without those of the padding, and is a
 * product of matrices over these pairs. Winograd's 36 points (winograd.h) are treated as taps that pair each tile with itself.
 *
 * An output is summed by itself, over slabs of channels and within them over taps. Its bits therefore do not depend on the other
 * rows, nor on how rows and channels are divided among calls.
 *
 * With activations in bfloat16, the products of taps are paired (pairs.h). Winograd's points stay in single precision.
 */

#define UNROLLED _Pragma("GCC unroll 16")
#define INLINE static inline __attribute__((always_inline))

enum {
    VECTORS = BLOCK == 16 ? 4 : 2, /* of a panel */
    PANEL = VECTORS * BLOCK,       /* channels that are written together */
    AT_A_TIME = 6,                 /* pixels or input channels whose sums over a panel fill the registers */
    SLAB = 128,                    /* channels of one chain of products; a tap's panel of them stays in the first cache */
    CHAIN_PAIRS = 128,             /* pairs of one chain of the weight gradient */
    LISTED = 192,                  /* pairs that the other directions list at a time */
    SHEET = SLAB * PANEL,          /* floats of one tap, slab and panel */
    CACHE_LINE = 16,               /* floats */
};

static inline int64_t at_most(int64_t a, int64_t limit) { return a < limit ? a : limit; }

/*
 * The pairs of a tap.
 */

/* One end of the pairs: the offset of the first, and the floats to the next row, line, pixel and block of channels. */
typedef struct {
    int64_t first, row, line, pixel, block;
} pair_end;

/* The pairs of a tap are a rectangle of high x wide output pixels in each row. */
typedef struct {
    int64_t rows, high, wide;
    pair_end in, out;
} pairing;

/* valid_outputs finds the outputs [*lo, *hi) along one axis whose tap lies inside the input. */
static void valid_outputs(int64_t *lo, int64_t *hi, int64_t tap, int64_t ins, int64_t outs, const geometry *g) {
    *lo = 0;
    *hi = outs;
    while (*lo < *hi && *lo * g->stride + tap - g->pad < 0) ++*lo;
    while (*lo < *hi && (*hi - 1) * g->stride + tap - g->pad >= ins) --*hi;
}

static pairing pairs_of_tap(const geometry *g, int64_t rows, int64_t tap) {
    const int64_t ky = tap / g->kernel_width, kx = tap % g->kernel_width;
    const int64_t in_area = g->height * g->width, out_area = g->out_height * g->out_width;
    int64_t top, bottom, left, right;
    valid_outputs(&top, &bottom, ky, g->height, g->out_height, g);
    valid_outputs(&left, &right, kx, g->width, g->out_width, g);
    const int64_t corner = (top * g->stride + ky - g->pad) * g->width + left * g->stride + kx - g->pad;
    return (pairing){rows, bottom - top, right - left,
            {corner * BLOCK, g->in * in_area, g->stride * g->width * BLOCK, g->stride * BLOCK, in_area * BLOCK},
            {(top * g->out_width + left) * BLOCK, g->out * out_area, g->out_width * BLOCK, BLOCK, out_area * BLOCK}};
}

static int64_t tiles_of(const geometry *g) { return (g->height + STEP - 1) / STEP * ((g->width + STEP - 1) / STEP); }

/* pairs_of_point is for activations at Winograd's points, [row][point][block][tile][BLOCK]. */
static pairing pairs_of_point(const geometry *g, int64_t rows, int64_t point) {
    const int64_t tiles = tiles_of(g);
    return (pairing){rows, 1, tiles,
            {point * g->in * tiles, POINTS * g->in * tiles, 0, BLOCK, tiles * BLOCK},
            {point * g->out * tiles, POINTS * g->out * tiles, 0, BLOCK, tiles * BLOCK}};
}

/* list_end writes the offsets of one end of count pairs, from the pair number first on. */
static void list_end(int64_t *offsets, const pairing *q, const pair_end *e, int64_t first, int64_t count) {
    int64_t row = first / (q->high * q->wide), y = first / q->wide % q->high, x = first % q->wide;
    for (int64_t k = 0; k < count; k++) {
        offsets[k] = e->first + row * e->row + y * e->line + x * e->pixel;
        if (++x < q->wide) continue;
        x = 0;
        if (++y < q->high) continue;
        y = 0;
        row++;
    }
}

/*
 * Products.
 */

/* Plain weights that will be needed next: so many runs of floats, a stride apart. Products prefetch them piece by piece. */
typedef struct {
    const float *run;
    int64_t runs, length, stride, done;
} upcoming;

enum { PIECE_LINES = 4, PIECE = SLAB / BLOCK * PIECE_LINES * CACHE_LINE };

/* next_piece returns the floats that one product prefetches, or fallback if none are left. */
static inline const float *next_piece(upcoming *u, const float *fallback) {
    if (u->runs <= 0) return fallback;
    const float *piece = u->run + u->done;
    u->done += PIECE;
    if (u->done >= u->length) {
        u->done = 0;
        u->run += u->stride;
        u->runs--;
    }
    return piece;
}

/* add_products adds to each of count lines of sums the panel w times one value of x. */
INLINE void add_products(V sums[AT_A_TIME][VECTORS], const float *const *x, int64_t at, const float *w, const int count, const int paired) {
    V v[VECTORS];
    (void)paired;
    UNROLLED for (int j = 0; j < VECTORS; j++) v[j] = load_f32(w + j * BLOCK);
    UNROLLED for (int t = 0; t < count; t++) {
        const V factor = x[t][at] - (V){0};
        UNROLLED for (int j = 0; j < VECTORS; j++) ACCUMULATE(sums[t][j], factor, v[j], paired);
    }
}

/* A sheet of weights at work on activations. */
typedef struct {
    const float *x;
    float *w, *y;
    int64_t x_block, y_block, depth;
    int replace; /* y is written, not added to */
} sheet_job;

/* through_sheet takes the pixels from[0..real) to to[0..real). count is real, rounded up; the next AT_A_TIME are prefetched. */
INLINE void through_sheet(const sheet_job *s, const int64_t *from, const int64_t *to, int real, const float *ahead, const int count,
        const int paired) {
    V sums[AT_A_TIME][VECTORS];
    const float *x[AT_A_TIME], *w = s->w;
    UNROLLED for (int t = 0; t < count; t++) {
        x[t] = s->x + from[t];
        UNROLLED for (int j = 0; j < VECTORS; j++) sums[t][j] = (V){0};
    }
    for (int64_t b = 0, at = 0; b < s->depth / BLOCK; b++, at += s->x_block) {
        UNROLLED for (int t = 0; t < AT_A_TIME; t++) __builtin_prefetch(s->x + at + from[AT_A_TIME + t], 0, 2);
        UNROLLED for (int k = 0; k < PIECE_LINES; k++) __builtin_prefetch(ahead + (b * PIECE_LINES + k) * CACHE_LINE, 0, 2);
        UNROLLED for (int t = 0; t < count; t++) __builtin_prefetch(x[t] + at + s->x_block);
        if (b < VECTORS) UNROLLED for (int t = 0; t < count; t++) __builtin_prefetch(s->y + to[t] + b * s->y_block, 0, 2);
#pragma GCC unroll 4
        for (int l = 0; l < BLOCK >> paired; l++, w += PANEL) add_products(sums, x, at + l, w, count, paired);
    }
    UNROLLED for (int t = 0; t < count; t++) {
        if (t == real) break;
        UNROLLED for (int j = 0; j < VECTORS; j++) {
            float *y = s->y + to[t] + j * s->y_block;
            store_f32(y, s->replace ? sums[t][j] : load_f32(y) + sums[t][j]);
        }
    }
}

/* apply_sheet takes all pairs of a tap through a sheet of weights; back is from the outputs to the inputs. */
INLINE void apply_sheet(sheet_job s, const pairing *q, int back, upcoming *u, const int paired) {
    const pair_end *reads = back ? &q->out : &q->in, *writes = back ? &q->in : &q->out;
    const int64_t all = q->rows * q->high * q->wide;
    int64_t from[LISTED + 2 * AT_A_TIME], to[LISTED + AT_A_TIME];
    for (int64_t first = 0; first < all; first += LISTED) {
        const int64_t count = at_most(all - first, LISTED), known = at_most(all - first, LISTED + AT_A_TIME);
        list_end(from, q, reads, first, known);
        list_end(to, q, writes, first, count);
        for (int64_t k = known; k < count + 2 * AT_A_TIME; k++) from[k] = from[known - 1];
        to[count] = to[count - 1];
        for (int64_t k = 0; k < count; k += AT_A_TIME) {
            const int real = at_most(count - k, AT_A_TIME);
            const float *ahead = next_piece(u, s.w);
            if (real > 4) through_sheet(&s, from + k, to + k, real, ahead, 6, paired);
            else if (real > 2) through_sheet(&s, from + k, to + k, real, ahead, 4, paired);
            else through_sheet(&s, from + k, to + k, real, ahead, 2, paired);
        }
    }
}

static __attribute__((noinline)) void apply_single(sheet_job s, const pairing *q, int back, upcoming *u) { apply_sheet(s, q, back, u, 0); }

/* apply_paired first rounds the sheet in its place. It reads two adjacent channels of x as one float, so x's offsets are halved. */
static __attribute__((noinline)) void apply_paired(sheet_job s, pairing q, int back, upcoming *u) {
    pair_end *reads = back ? &q.out : &q.in;
    *reads = (pair_end){reads->first / 2, reads->row / 2, reads->line / 2, reads->pixel / 2, reads->block / 2};
    s.x_block /= 2;
    for (int64_t k = 0; k < s.depth; k += 2)
        UNROLLED for (int j = 0; j < PANEL; j += BLOCK)
            store_f32(s.w + k / 2 * PANEL + j, round_pairs(load_f32(s.w + k * PANEL + j), load_f32(s.w + (k + 1) * PANEL + j)));
    apply_sheet(s, &q, back, u, 1);
}

/*
 * From plain weights, [out][in][tap], to sheets, [tap][channel read][PANEL written].
 */

/* sheets_forward takes a panel of outputs and depth inputs, which begin at w. */
static void sheets_forward(float *sheets, const float *w, int64_t ins, int64_t taps, int64_t depth) {
    for (int j = 0; j < VECTORS; j++) {
        int64_t channel = 0, tap = 0;
        for (int64_t e = 0; e < depth * taps; e += BLOCK) {
            V v[BLOCK];
            UNROLLED for (int l = 0; l < BLOCK; l++) v[l] = get(w + (j * BLOCK + l) * ins * taps + e);
            turn(v);
            UNROLLED for (int l = 0; l < BLOCK; l++) {
                store_f32(sheets + tap * SHEET + channel * PANEL + j * BLOCK, v[l]);
                tap = tap + 1 < taps ? tap + 1 : 0;
                channel += tap == 0;
            }
        }
    }
}

/* sheets_back takes depth outputs and a panel of inputs, which begin at w. */
static void sheets_back(float *sheets, const float *w, int64_t ins, int64_t taps, int64_t depth) {
    if (taps == 1) {
        for (int64_t o = 0; o < depth; o++) memcpy(sheets + o * PANEL, w + o * ins, PANEL * sizeof(float));
        return;
    }
    for (int64_t o = 0; o < depth; o += BLOCK)
        for (int j = 0; j < VECTORS; j++) {
            V by_output[TAPS * TAPS * BLOCK], v[BLOCK];
            for (int64_t e = 0; e < taps * BLOCK; e += BLOCK) {
                UNROLLED for (int l = 0; l < BLOCK; l++) v[l] = get(w + ((o + l) * ins + j * BLOCK) * taps + e);
                turn(v);
                UNROLLED for (int l = 0; l < BLOCK; l++) by_output[e + l] = v[l];
            }
            for (int64_t tap = 0; tap < taps; tap++) {
                UNROLLED for (int l = 0; l < BLOCK; l++) v[l] = by_output[l * taps + tap];
                turn(v);
                UNROLLED for (int l = 0; l < BLOCK; l++) store_f32(sheets + tap * SHEET + (o + l) * PANEL + j * BLOCK, v[l]);
            }
        }
}

/* line_of_g writes line y of Winograd's matrix G. */
static void line_of_g(float line[TAPS], int y) {
    for (int k = 0; k < TAPS; k++) {
        V unit[TAPS] = {0}, column[SIDE];
        unit[k] += 1;
        kernel_points(column, 1, unit, 1);
        line[k] = column[y][0];
    }
}

/* sheets_of_points makes the sheets of line y of Winograd's points from those of the taps, which are turned for the way back. */
static void sheets_of_points(float *points, const float *sheets, int y, int back, int64_t depth) {
    const int64_t apart = back ? -SHEET : SHEET;
    const float *corner = sheets + (back ? (TAPS * TAPS - 1) * SHEET : 0);
    float g[TAPS];
    line_of_g(g, y);
    for (int64_t e = 0; e < depth * PANEL; e += BLOCK) {
        V line[TAPS];
        UNROLLED for (int x = 0; x < TAPS; x++) {
            const float *w = corner + x * apart + e;
            const V first_two = two_products(FUSE_FIRST, g[0], load_f32(w), g[1], load_f32(w + TAPS * apart));
            line[x] = fused(g[2], load_f32(w + 2 * TAPS * apart), first_two);
        }
        kernel_points((V *)(points + e), SHEET / BLOCK, line, 1);
    }
}

/*
 * Forward, and backward to the inputs.
 */

/* fill_channels sets the channels [lo, hi) of rows of activations to a bias, or to 0 without one. */
static void fill_channels(float *y, const float *bias, int64_t rows, int64_t channels, int64_t area, int64_t lo, int64_t hi) {
    for (int64_t r = 0; r < rows; r++)
        for (int64_t c = lo; c < hi; c += BLOCK) {
            const V v = bias ? get(bias + c) : (V){0};
            for (int64_t i = 0; i < area; i++) store_f32(y + (r * channels + c) * area + i * BLOCK, v);
        }
}

static void rectify_channels(float *y, int64_t rows, int64_t channels, int64_t area, int64_t lo, int64_t hi) {
    for (int64_t r = 0; r < rows; r++)
        for (int64_t i = (r * channels + lo) * area; i < (r * channels + hi) * area; i += BLOCK)
            store_f32(y + i, positive(load_f32(y + i)));
}

/* round_channels writes the sums of the channels [lo, hi), which have no other channels between them, to activations in bfloat16. */
static void round_channels(uint16_t *y, const float *sums, int64_t rows, int64_t channels, int64_t area, int64_t lo, int64_t hi) {
    for (int64_t r = 0; HAS_PAIRS && r < rows; r++)
        for (int64_t i = (r * channels + lo) * area; i < (r * channels + hi) * area; i += BLOCK, sums += BLOCK)
            store_rounded(y + i, load_f32(sums));
}

/* weights_at describes the plain weights of the slab that reads the channels from r on, and the panel that writes from c on. */
static upcoming weights_at(const float *w, const geometry *g, int back, int64_t r, int64_t c) {
    const int64_t taps = g->kernel_height * g->kernel_width, depth = at_most((back ? g->out : g->in) - r, SLAB);
    if (back) return (upcoming){w + (r * g->in + c) * taps, depth, PANEL * taps, g->in * taps, 0};
    return (upcoming){w + (c * g->in + r) * taps, depth > 0 ? PANEL : 0, depth * taps, g->in * taps, 0};
}

/* batched writes the channels [n[3], n[4]) of p[3] from p[0], the plain weights p[1] and the bias p[2], if given. p[4] is scratch,
 * and p[5] the geometry. n = rows, direction, and whether p[0] and p[3] are at Winograd's points: bias and ReLU then come later. */
static void batched(void *const *p, const int64_t *n) {
    const geometry *g = p[5];
    const int back = n[1] == BACKWARD_DATA, winograd = n[2], paired = HAS_PAIRS && g->paired && !winograd;
    const int64_t rows = n[0], lo = n[3], hi = n[4], taps = g->kernel_height * g->kernel_width;
    const int64_t reads = back ? g->out : g->in, writes = back ? g->in : g->out;
    const int64_t in_area = winograd ? tiles_of(g) : g->height * g->width, out_area = winograd ? in_area : g->out_height * g->out_width;
    const int64_t x_area = back ? out_area : in_area, y_area = back ? in_area : out_area;
    float *sheets = p[4], *points = sheets + TAPS * TAPS * SHEET;

    /* The sums are in the output itself. Those for bfloat16 are in scratch, which has only the channels from first on. */
    float *sums = paired ? points : p[3];
    const int64_t first = paired ? lo : 0, summed = paired ? hi - lo : writes;
    geometry of_sums = *g;
    *(back ? &of_sums.in : &of_sums.out) = summed;

    if (!winograd) fill_channels(sums, p[2] ? (const float *)p[2] + first : NULL, rows, summed, y_area, lo - first, hi - first);
    for (int64_t r = 0; r < reads; r += SLAB)
        for (int64_t c = lo; c < hi; c += PANEL) {
            upcoming next = c + PANEL < hi ? weights_at(p[1], g, back, r, c + PANEL) : weights_at(p[1], g, back, r + SLAB, lo);
            sheet_job s = {value_at(p[0], r * x_area, paired), NULL, sums + (c - first) * y_area, x_area * BLOCK, y_area * BLOCK,
                    at_most(reads - r, SLAB), winograd && r == 0};
            (back ? sheets_back : sheets_forward)(sheets, weights_at(p[1], g, back, r, c).run, g->in, taps, s.depth);
            for (int64_t k = 0; k < (winograd ? POINTS : taps); k++) {
                const pairing q = winograd ? pairs_of_point(g, rows, k) : pairs_of_tap(&of_sums, rows, k);
                if (winograd && k % SIDE == 0) sheets_of_points(points, sheets, k / SIDE, back, s.depth);
                s.w = winograd ? points + k % SIDE * SHEET : sheets + k * SHEET;
                if (paired) apply_paired(s, q, back, &next);
                else apply_single(s, &q, back, &next);
            }
        }
    if (g->relu && !winograd) rectify_channels(sums, rows, summed, y_area, lo - first, hi - first);
    if (paired) round_channels(p[3], sums, rows, writes, y_area, lo, hi);
}

/*
 * Backward to the weights.
 */

/* A chain of pairs at work on a sheet of the weight gradient. */
typedef struct {
    const float *x, *dy; /* dy: [pair][PANEL] */
    const int64_t *from;
    float *sheet;
    int64_t x_block, pairs;
    int replace;
} chain_job;

/* through_chain sums over the pairs for count input channels, from the channel first on. */
INLINE void through_chain(const chain_job *s, int64_t first, const float *ahead, const int count, const int paired) {
    V sums[AT_A_TIME][VECTORS];
    const float *x[AT_A_TIME], *later = s->x + (first / BLOCK + 2) * s->x_block;
    UNROLLED for (int t = 0; t < count; t++) {
        x[t] = s->x + (first + t) / BLOCK * s->x_block + (first + t) % BLOCK;
        UNROLLED for (int j = 0; j < VECTORS; j++) sums[t][j] = (V){0};
    }
    const int64_t *from = s->from;
    for (const float *dy = s->dy, *end = dy + s->pairs * PANEL; dy < end; dy += PANEL, from++, ahead += PIECE / CHAIN_PAIRS) {
        __builtin_prefetch(later + *from, 0, 2);
        __builtin_prefetch(ahead, 0, 2);
        add_products(sums, x, *from, dy, count, paired);
    }
    UNROLLED for (int t = 0; t < count; t++)
        UNROLLED for (int j = 0; j < VECTORS; j++) {
            float *to = s->sheet + (first + t) * PANEL + j * BLOCK;
            store_f32(to, s->replace ? sums[t][j] : load_f32(to) + sums[t][j]);
        }
}

/* pack_block copies a block of count pixels of x to places that are so many floats apart. If paired, two pixels share a place. */
INLINE void pack_block(float *to, int64_t apart, const void *x, const int64_t *offsets, int64_t count, const int paired) {
    for (int64_t k = 0; k < count; k += 1 + paired, to += apart) {
        const void *pixel = value_at(x, offsets[k], paired);
        if (paired) store_f32(to, load_pairs(pixel, k + 1 < count ? value_at(x, offsets[k + 1], 1) : (const void *)zeros));
        else store_f32(to, load_f32(pixel));
    }
}

/* sheet_gradient writes a sheet of the weight gradient from depth channels of x and a panel of dy. near is scratch. */
INLINE void sheet_gradient(float *sheet, const void *x, const void *dy, const pairing *q, int64_t depth, float *near, upcoming *u,
        const int paired) {
    const int64_t all = q->rows * q->high * q->wide, chain = CHAIN_PAIRS << paired;
    int64_t from[2 * CHAIN_PAIRS], to[2 * CHAIN_PAIRS];
    if (all == 0) memset(sheet, 0, SHEET * sizeof(float));
    for (int64_t first = 0; first < all; first += chain) {
        const int64_t count = at_most(all - first, chain), steps = (count + paired) >> paired;
        float *near_x = near + CHAIN_PAIRS * PANEL;
        const chain_job s = {paired ? near_x : x, near, from, sheet, paired ? steps * BLOCK : q->in.block, steps, first == 0};
        list_end(from, q, &q->in, first, count);
        list_end(to, q, &q->out, first, count);
        for (int64_t b = 0; paired && b < depth / BLOCK; b++)
            pack_block(near_x + b * s.x_block, BLOCK, value_at(x, b * q->in.block, 1), from, count, 1);
        for (int64_t k = 0; paired && k < steps; k++) from[k] = k * BLOCK;
        for (int64_t k = 0; !paired && k < steps; k++) {
            __builtin_prefetch(s.x + from[k], 0, 2);
            __builtin_prefetch(s.x + from[k] + s.x_block, 0, 2);
        }
        UNROLLED for (int j = 0; j < VECTORS; j++) pack_block(near + j * BLOCK, PANEL, value_at(dy, j * q->out.block, paired), to, count, paired);
        for (int64_t i = 0; i < depth; i += AT_A_TIME) {
            const float *ahead = next_piece(u, near);
            if (depth - i > 4) through_chain(&s, i, ahead, 6, paired);
            else if (depth - i > 2) through_chain(&s, i, ahead, 4, paired);
            else through_chain(&s, i, ahead, 2, paired);
        }
    }
}

static __attribute__((noinline)) void single_gradient(float *sheet, const void *x, const void *dy, const pairing *q, int64_t depth,
        float *near, upcoming *u) {
    sheet_gradient(sheet, x, dy, q, depth, near, u, 0);
}

static __attribute__((noinline)) void paired_gradient(float *sheet, const void *x, const void *dy, const pairing *q, int64_t depth,
        float *near, upcoming *u) {
    sheet_gradient(sheet, x, dy, q, depth, near, u, 1);
}

/* add_line_of_points adds what line y of Winograd's points contributes to the sheets of the taps. The first line replaces them. */
static void add_line_of_points(float *sheets, const float *points, int y, int64_t depth) {
    float g[TAPS];
    line_of_g(g, y);
    for (int64_t e = 0; e < depth * PANEL; e += BLOCK) {
        V line[TAPS];
        kernel_of(line, 1, (const V *)(points + e), SHEET / BLOCK);
        UNROLLED for (int k = 0; k < TAPS * TAPS; k++) {
            float *to = sheets + k * SHEET + e;
            store_f32(to, rounded(g[k / TAPS] * line[k % TAPS]) + (y ? load_f32(to) : (V){0}));
        }
    }
}

/* add_sheets is the way back of sheets_forward. It adds to the plain weight gradient. */
static void add_sheets(float *dw, const float *sheets, int64_t ins, int64_t taps, int64_t depth) {
    for (int j = 0; j < VECTORS; j++) {
        int64_t channel = 0, tap = 0;
        for (int64_t e = 0; e < depth * taps; e += BLOCK) {
            V v[BLOCK];
            UNROLLED for (int l = 0; l < BLOCK; l++) {
                v[l] = load_f32(sheets + tap * SHEET + channel * PANEL + j * BLOCK);
                tap = tap + 1 < taps ? tap + 1 : 0;
                channel += tap == 0;
            }
            turn(v);
            UNROLLED for (int l = 0; l < BLOCK; l++) {
                float *to = dw + (j * BLOCK + l) * ins * taps + e;
                put(to, get(to) + v[l]);
            }
        }
    }
}

/* batched_weights adds to the plain weight gradient p[1], from x p[0] and dy p[3]. p[4] is scratch, and p[5] the geometry.
 * n = rows, the first input channel of a slab, whether p[0] and p[3] are at Winograd's points, and a range of output channels. */
static void batched_weights(void *const *p, const int64_t *n) {
    const geometry *g = p[5];
    const int winograd = n[2], paired = HAS_PAIRS && g->paired && !winograd;
    const int64_t rows = n[0], r = n[1], depth = at_most(g->in - r, SLAB), taps = g->kernel_height * g->kernel_width;
    float *sheets = p[4], *points = sheets + TAPS * TAPS * SHEET, *near = points + SIDE * SHEET;
    for (int64_t c = n[3]; c < n[4]; c += PANEL) {
        upcoming dw = weights_at(p[1], g, 0, r, c);
        for (int64_t k = 0; k < (winograd ? POINTS : taps); k++) {
            const pairing q = winograd ? pairs_of_point(g, rows, k) : pairs_of_tap(g, rows, k);
            const void *x = value_at(p[0], r / BLOCK * q.in.block, paired), *dy = value_at(p[3], c / BLOCK * q.out.block, paired);
            float *sheet = winograd ? points + k % SIDE * SHEET : sheets + k * SHEET;
            if (paired) paired_gradient(sheet, x, dy, &q, depth, near, &dw);
            else single_gradient(sheet, x, dy, &q, depth, near, &dw);
            if (winograd && k % SIDE == SIDE - 1) add_line_of_points(sheets, points, k / SIDE, depth);
        }
        add_sheets((float *)p[1] + (c * g->in + r) * taps, sheets, g->in, taps, depth);
    }
}

/* batched_scratch writes to p[0] the bytes of scratch that suffice for these kernels with n[0] output channels. n[1] is the number of
 * values that a call writes in bfloat16. */
static void batched_scratch(void *const *p, const int64_t *n) {
    *(int64_t *)p[0] = ((TAPS * TAPS + SIDE) * SHEET + CHAIN_PAIRS * (PANEL + SLAB) + n[0] + n[1]) * sizeof(float);
}

#undef UNROLLED
#undef INLINE
