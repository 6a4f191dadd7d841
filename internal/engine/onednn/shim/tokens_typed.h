/* Layers of vision transformers over activations of type T; included once for each type by kernels.c. */

#define LOAD NAME(load)
#define STORE NAME(store)
#define WIDEN NAME(widen)
#define NARROW NAME(narrow)

/* layernorm: y p[0] = (x - mean) / deviation w + b over the channels of each pixel, from x p[1], w p[2] and b p[3];
 * means and inverse deviations to p[4], those of a row one behind the other. p[5][0] is added to variances.
 * n = rows, C, P. Blocks lie too far apart for the processor to see what comes next, so memory is asked for ahead. */
static void NAME(layernorm)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    float *notes = p[4];
    const int64_t blocks = (n[1] + BLOCK - 1) / BLOCK, size = n[2] * BLOCK;
    for (int64_t r = 0; r < n[0]; r++, x += blocks * size, y += blocks * size, notes += 2 * n[2])
        for (int64_t at = 0; at < n[2]; at += BLOCK) {
            const int64_t count = n[2] - at < BLOCK ? n[2] - at : BLOCK;
            float *mean = notes + at, *inverse = notes + n[2] + at;
            V v[BLOCK] = {0}, sum;
            for (int64_t k = 0; k < blocks; k++)
                for (int64_t i = 0; i < count; i++) {
                    const int64_t j = k * size + (at + i) * BLOCK;
                    __builtin_prefetch(y + j, 1, 2);
                    v[i] += LOAD(x + j);
                }
            sum = sums(v) / (float)n[1];
            for (int64_t i = 0; i < count; i++) mean[i] = sum[i];
            for (int64_t i = 0; i < BLOCK; i++) v[i] = (V){0};
            for (int64_t k = 0; k < blocks; k++) {
                const I mask = inside(k * BLOCK, n[1]);
                for (int64_t i = 0; i < count; i++) {
                    const V d = select(mask, LOAD(x + k * size + (at + i) * BLOCK) - mean[i]);
                    __builtin_prefetch(x + k * size + (at + BLOCK + i) * BLOCK, 0, 2);
                    v[i] += d * d;
                }
            }
            sum = sums(v) / (float)n[1];
            for (int64_t i = 0; i < count; i++) inverse[i] = 1 / sqrtf(sum[i] + *(const float *)p[5]);
            for (int64_t k = 0; k < blocks; k++) {
                const V w = some(p[2], k * BLOCK, n[1]), b = some(p[3], k * BLOCK, n[1]);
                for (int64_t i = 0; i < count; i++) {
                    const int64_t j = k * size + (at + i) * BLOCK;
                    STORE(y + j, (LOAD(x + j) - mean[i]) * inverse[i] * w + b);
                }
            }
        }
}

/* layernorm_back: dx p[0] from dy p[1], plus p[2] if given; x p[3], w p[4], notes p[5]. Gradients by w and b of each row
 * to p[6] and p[7], whole blocks. n = rows, C, P. dx may be dy or p[2]. */
static void NAME(layernorm_back)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1], *other = p[2], *x = p[3];
    const float *notes = p[5];
    float *dw = p[6], *db = p[7];
    const int64_t blocks = (n[1] + BLOCK - 1) / BLOCK, size = n[2] * BLOCK;
    memset(dw, 0, n[0] * blocks * BLOCK * sizeof(float));
    memset(db, 0, n[0] * blocks * BLOCK * sizeof(float));
    for (int64_t r = 0; r < n[0]; r++) {
        for (int64_t at = 0; at < n[2]; at += BLOCK) {
            const int64_t count = n[2] - at < BLOCK ? n[2] - at : BLOCK;
            const float *mean = notes + at, *inverse = notes + n[2] + at;
            V v[BLOCK] = {0}, u[BLOCK] = {0};
            for (int64_t k = 0; k < blocks; k++) {
                const V w = some(p[4], k * BLOCK, n[1]);
                V sw = {0}, sb = {0};
                for (int64_t i = 0; i < count; i++) {
                    const int64_t j = k * size + (at + i) * BLOCK;
                    const V d = LOAD(dy + j), xhat = (LOAD(x + j) - mean[i]) * inverse[i];
                    __builtin_prefetch(dx + j, 1, 2);
                    if (other) __builtin_prefetch(other + j, 0, 2);
                    v[i] += d * w;
                    u[i] += d * w * xhat;
                    sw += d * xhat;
                    sb += d;
                }
                put(dw + k * BLOCK, get(dw + k * BLOCK) + sw);
                put(db + k * BLOCK, get(db + k * BLOCK) + sb);
            }
            const V m1 = sums(v) / (float)n[1], m2 = sums(u) / (float)n[1];
            for (int64_t k = 0; k < blocks; k++) {
                const V w = some(p[4], k * BLOCK, n[1]);
                const I mask = inside(k * BLOCK, n[1]);
                for (int64_t i = 0; i < count; i++) {
                    const int64_t j = k * size + (at + i) * BLOCK;
                    const V xhat = (LOAD(x + j) - mean[i]) * inverse[i];
                    V d = select(mask, (LOAD(dy + j) * w - m1[i] - xhat * m2[i]) * inverse[i]);
                    __builtin_prefetch(x + j + BLOCK * BLOCK, 0, 2), __builtin_prefetch(dy + j + BLOCK * BLOCK, 0, 2);
                    if (other) d += LOAD(other + j);
                    STORE(dx + j, d);
                }
            }
        }
        dx += blocks * size, dy += blocks * size, x += blocks * size, notes += 2 * n[2], dw += blocks * BLOCK, db += blocks * BLOCK;
        if (other) other += blocks * size;
    }
}

/* gelu: y p[0] = x share(x) for x p[1]. n = values, bits of the two factors of share. */
static void NAME(gelu)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    const float a = real(n[1]), b = real(n[2]);
    for (int64_t i = 0; i < n[0]; i += BLOCK) {
        V slope;
        const V v = LOAD(x + i);
        __builtin_prefetch(x + i + STREAM_LEAD, 0, 2);
        __builtin_prefetch(y + i + STREAM_LEAD, 0, 2);
        STORE(y + i, v * share(v, a, b, &slope));
    }
}

/* gelu_back: dx p[0] from dy p[1] and x p[5], and y once more to p[8], if given. n as above. */
static void NAME(gelu_back)(void *const *p, const int64_t *n) {
    T *dx = p[0], *y = p[8];
    const T *dy = p[1], *x = p[5];
    const float a = real(n[1]), b = real(n[2]);
    for (int64_t i = 0; i < n[0]; i += BLOCK) {
        V slope;
        const V v = LOAD(x + i), below = share(v, a, b, &slope);
        __builtin_prefetch(x + i + STREAM_LEAD, 0, 2);
        __builtin_prefetch(dy + i + STREAM_LEAD, 0, 2);
        __builtin_prefetch(dx + i + STREAM_LEAD, 0, 2);
        STORE(dx + i, LOAD(dy + i) * (below + v * slope));
        if (y) STORE(y + i, v * below);
    }
}

/* patches: rows of plain [C][H][W] floats p[1] to blocked p[0], whose pixels are patches of side n[4] with C x side x side
 * channels. n = rows, C, H, W, side. */
static void NAME(patches)(void *const *p, const int64_t *n) {
    T *dst = p[0];
    const float *src = p[1];
    const int64_t side = n[4], across = n[3] / side, area = n[2] / side * across;
    const int64_t channels = n[1] * side * side, size = (channels + BLOCK - 1) / BLOCK * BLOCK * area;
    for (int64_t r = 0; r < n[0]; r++, dst += size, src += n[1] * n[2] * n[3]) {
        if (channels % BLOCK) memset(dst, 0, size * sizeof(T));
        for (int64_t i = 0; i < area; i++) {
            const float *patch = src + (i / across * n[3] + i % across) * side;
            for (int64_t plane = 0, c = 0; plane < n[1]; plane++)
                for (int64_t y = 0; y < side; y++)
                    for (int64_t x = 0; x < side; x++, c++)
                        dst[(c / BLOCK * area + i) * BLOCK + c % BLOCK] = NARROW(patch[(plane * n[2] + y) * n[3] + x]);
        }
    }
}

/* tokens: y p[0] = the patches x p[1] behind further tokens, plus the table p[2], [block][token][BLOCK] floats.
 * n = rows, blocks, patches, further tokens. */
static void NAME(tokens)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    for (int64_t r = 0; r < n[0]; r++) {
        const float *table = p[2];
        for (int64_t k = 0; k < n[1]; k++) {
            for (int64_t i = 0; i < n[3]; i++, y += BLOCK, table += BLOCK) STORE(y, get(table));
            for (int64_t i = 0; i < n[2]; i++, y += BLOCK, table += BLOCK, x += BLOCK) STORE(y, LOAD(x) + get(table));
        }
    }
}

/* tokens_back: dx p[0] from dy p[1]. n as above. */
static void NAME(tokens_back)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1];
    for (int64_t k = 0; k < n[0] * n[1]; k++, dx += n[2] * BLOCK, dy += (n[2] + n[3]) * BLOCK)
        memcpy(dx, dy + n[3] * BLOCK, n[2] * BLOCK * sizeof(T));
}

/* tokens_sum: the gradient by the table p[0], from dy p[1], of blocks from n[3] to n[4]. n = rows, blocks, tokens, ... */
static void NAME(tokens_sum)(void *const *p, const int64_t *n) {
    float *sum = p[0];
    const T *dy = p[1];
    const int64_t size = n[2] * BLOCK;
    for (int64_t i = n[3] * size; i < n[4] * size; i += BLOCK) {
        V s = {0};
        for (int64_t r = 0; r < n[0]; r++) s += LOAD(dy + r * n[1] * size + i);
        put(sum + i, s);
    }
}

/* pool_tokens: y p[0] = the first token of x p[1], if n[4], and behind it the mean of those from n[3] on, if n[5].
 * n = rows, C, tokens, ... */
static void NAME(pool_tokens)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    const int64_t channels = n[1], both = n[4] && n[5], blocks = (channels * (1 + both) + BLOCK - 1) / BLOCK;
    for (int64_t r = 0; r < n[0]; r++, y += blocks * BLOCK) {
        memset(y, 0, blocks * BLOCK * sizeof(T));
        for (int64_t c = 0; c < channels; c += BLOCK, x += n[2] * BLOCK) {
            V mean = {0};
            for (int64_t i = n[3]; i < n[2]; i++) mean += LOAD(x + i * BLOCK);
            mean /= (float)(n[2] - n[3]);
            for (int64_t l = 0; l < BLOCK && c + l < channels; l++) {
                if (n[4]) y[c + l] = x[l];
                if (n[5]) y[both * channels + c + l] = NARROW(mean[l]);
            }
        }
    }
}

/* pool_tokens_back: dx p[0] from dy p[1]. n as above. */
static void NAME(pool_tokens_back)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1];
    const int64_t channels = n[1], both = n[4] && n[5], blocks = (channels * (1 + both) + BLOCK - 1) / BLOCK;
    for (int64_t r = 0; r < n[0]; r++, dy += blocks * BLOCK)
        for (int64_t c = 0; c < channels; c += BLOCK, dx += n[2] * BLOCK) {
            V first = {0}, mean = {0};
            for (int64_t l = 0; l < BLOCK && c + l < channels; l++) {
                if (n[4]) first[l] = WIDEN(dy[c + l]);
                if (n[5]) mean[l] = WIDEN(dy[both * channels + c + l]) / (float)(n[2] - n[3]);
            }
            for (int64_t i = 0; i < n[2]; i++) STORE(dx + i * BLOCK, (i ? (V){0} : first) + (i < n[3] ? (V){0} : mean));
        }
}

/* pad: vectors y p[0] = zeros, with x p[1] from channel n[3] on. n = rows, channels of x, channels of y, ... */
static void NAME(pad)(void *const *p, const int64_t *n) {
    const int64_t narrow = (n[1] + BLOCK - 1) / BLOCK * BLOCK, wide = (n[2] + BLOCK - 1) / BLOCK * BLOCK;
    memset(p[0], 0, n[0] * wide * sizeof(T));
    for (int64_t r = 0; r < n[0]; r++) memcpy((T *)p[0] + r * wide + n[3], (const T *)p[1] + r * narrow, n[1] * sizeof(T));
}

/* pad_back: dx p[0] from dy p[1]. n as above. */
static void NAME(pad_back)(void *const *p, const int64_t *n) {
    const int64_t narrow = (n[1] + BLOCK - 1) / BLOCK * BLOCK, wide = (n[2] + BLOCK - 1) / BLOCK * BLOCK;
    memset(p[0], 0, n[0] * narrow * sizeof(T));
    for (int64_t r = 0; r < n[0]; r++) memcpy((T *)p[0] + r * narrow, (const T *)p[1] + r * wide + n[3], n[1] * sizeof(T));
}

/* gather copies a head's channels, from first on, of [block][token][BLOCK] to scratch. */
static void NAME(gather)(float *to, const T *x, const head *h, int64_t first, int64_t channels) {
    for (int64_t k = 0; k < h->blocks; k++)
        for (int64_t i = 0; i < h->padded; i++, to += BLOCK) {
            V v = {0};
            if (i < h->tokens && (first | channels) % BLOCK == 0) v = LOAD(x + ((first / BLOCK + k) * h->tokens + i) * BLOCK);
            else
                for (int64_t l = 0, c = first + k * BLOCK; i < h->tokens && l < BLOCK && c < first + channels; l++, c++)
                    v[l] = WIDEN(x[(c / BLOCK * h->tokens + i) * BLOCK + c % BLOCK]);
            store_f32(to, v);
        }
}

/* scatter is the way back. */
static void NAME(scatter)(T *x, const float *from, const head *h, int64_t first, int64_t channels) {
    for (int64_t k = 0; k < h->blocks; k++)
        for (int64_t i = 0; i < h->tokens; i++) {
            const float *v = from + (k * h->padded + i) * BLOCK;
            if ((first | channels) % BLOCK == 0) STORE(x + ((first / BLOCK + k) * h->tokens + i) * BLOCK, load_f32(v));
            else
                for (int64_t l = 0, c = first + k * BLOCK; l < BLOCK && c < first + channels; l++, c++)
                    x[(c / BLOCK * h->tokens + i) * BLOCK + c % BLOCK] = NARROW(v[l]);
        }
}

/* whole is the number of values of a row of so many channels. Those above the channels are zero where a row is not
 * written in whole blocks. */
static int64_t NAME(whole)(T *row, int64_t channels, int64_t tokens) {
    const int64_t size = (channels + BLOCK - 1) / BLOCK * BLOCK * tokens;
    if (row && channels % BLOCK) memset(row, 0, size * sizeof(T));
    return size;
}

/* rotary: y p[0] = x p[1] with the queries and keys of patches turned, by cosines and, behind them, sines p[7], both [block of
 * points][patch][BLOCK]. n = rows, C of x, tokens, heads, tokens before the patches. */
static void NAME(turn_heads)(void *const *p, const int64_t *n, float way) {
    T *y = p[0];
    const T *x = p[1];
    const int64_t tokens = n[2], patches = tokens - n[4], size = n[1] / 3 / n[3], half = size / 2;
    const int64_t values = NAME(whole)(NULL, n[1], tokens);
    const float *cosines = p[7], *sines = cosines + (half + BLOCK - 1) / BLOCK * BLOCK * patches;
    memcpy(y, x, n[0] * values * sizeof(T));
    for (int64_t r = 0; r < n[0]; r++, x += values, y += values)
        for (int64_t first = 0; first < 2 * n[3] * size; first += size)
            for (int64_t k = 0; k < half; k += half % BLOCK ? 1 : BLOCK) {
                const int64_t at = k / BLOCK * patches * BLOCK + k % BLOCK, c = first + k, d = c + half;
                const int64_t a = (c / BLOCK * tokens + n[4]) * BLOCK + c % BLOCK, b = (d / BLOCK * tokens + n[4]) * BLOCK + d % BLOCK;
                for (int64_t i = 0; i < patches * BLOCK; i += BLOCK) {
                    if (half % BLOCK == 0) {
                        const V u = LOAD(x + a + i), v = LOAD(x + b + i), cosine = get(cosines + at + i), sine = get(sines + at + i) * way;
                        STORE(y + a + i, difference_of_products(cosine, u, sine, v));
                        STORE(y + b + i, fused_lanes(sine, u, rounded(cosine * v)));
                        continue;
                    }
                    const V u = {WIDEN(x[a + i])}, v = {WIDEN(x[b + i])}; /* Only the first lane counts. */
                    const float cosine = cosines[at + i], sine = sines[at + i] * way;
                    y[a + i] = NARROW(two_products(FUSE_FIRST, cosine, u, -sine, v)[0]);
                    y[b + i] = NARROW(two_products(FUSE_FIRST, sine, u, cosine, v)[0]);
                }
            }
}

static void NAME(rotary)(void *const *p, const int64_t *n) { NAME(turn_heads)(p, n, 1); }

static void NAME(rotary_back)(void *const *p, const int64_t *n) { NAME(turn_heads)(p, n, -1); }

/* attention: y p[0] from queries, keys and values p[1]; p[6] is scratch. n = rows, channels of y, tokens, heads, queries, and
 * the range of heads that is computed, which is all unless their channels are whole blocks, and whether products are paired. */
static void NAME(attention)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    const int64_t channels = n[1] / n[3];
    const int64_t apart = n[1] * n[2], values = channels * n[2]; /* from queries to keys to values, and of one head */
    next_head next;
    head h = asking(head_in(p[6], channels, n[2]), n[4]);
    h.paired = n[7];
    h.next = &next;
    for (int64_t r = 0; r < n[0]; r++) {
        const int64_t size = NAME(whole)(y, n[1], n[2]);
        for (int64_t c = n[5] * channels; c < n[6] * channels; c += channels) {
            NAME(gather)(h.q, x, &h, c, channels);
            NAME(gather)(h.k, x, &h, n[1] + c, channels);
            NAME(gather)(h.v, x, &h, 2 * n[1] + c, channels);
            const T *q = c + channels < n[1] ? x + c * n[2] + values : x + 3 * apart;
            next = (next_head){{q, q + apart, q + 2 * apart, y + c * n[2]}, 4, values * sizeof(T), 0};
            attention_of(&h);
            NAME(scatter)(y, h.o, &h, c, channels);
        }
        y += size, x += NAME(whole)(NULL, 3 * n[1], n[2]);
    }
}

/* attention_back: dx p[0] from dy p[1] and x p[5]; p[6] is scratch. n as above. */
static void NAME(attention_back)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1], *x = p[5];
    const int64_t channels = n[1] / n[3];
    const int64_t apart = n[1] * n[2], values = channels * n[2]; /* from queries to keys to values, and of one head */
    next_head next;
    head h = asking(head_in(p[6], channels, n[2]), n[4]);
    h.paired = n[7];
    h.next = &next;
    for (int64_t r = 0; r < n[0]; r++) {
        const int64_t size = NAME(whole)(dx, 3 * n[1], n[2]);
        for (int64_t c = 0; c < n[1]; c += channels) {
            NAME(gather)(h.q, x, &h, c, channels);
            NAME(gather)(h.k, x, &h, n[1] + c, channels);
            NAME(gather)(h.v, x, &h, 2 * n[1] + c, channels);
            NAME(gather)(h.o, dy, &h, c, channels);
            const T *q = c + channels < n[1] ? x + c * n[2] + values : x + 3 * apart, *dq = dx + c * n[2];
            next = (next_head){{dq, dq + apart, dq + 2 * apart, q, q + apart, q + 2 * apart, dy + c * n[2] + values}, 7, values * sizeof(T), 0};
            attention_back_of(&h);
            NAME(scatter)(dx, h.dq, &h, c, channels);
            NAME(scatter)(dx, h.dk, &h, n[1] + c, channels);
            NAME(scatter)(dx, h.dv, &h, 2 * n[1] + c, channels);
        }
        dx += size, x += size, dy += NAME(whole)(NULL, n[1], n[2]);
    }
}

/* ask puts the one query of a head where gather puts those of tokens. */
static void NAME(ask)(head *h, const float *q, int64_t channels) {
    h->queries = 1;
    for (int64_t c = 0; c < h->blocks * BLOCK; c++) h->q[c / BLOCK * h->padded * BLOCK + c % BLOCK] = c < channels ? q[c] : 0;
}

/* attention_pool: y p[0], one token, from keys and values p[1] for the query p[7] of floats; p[6] is scratch. n = rows, channels
 * of y, tokens, heads. */
static void NAME(attention_pool)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    const int64_t channels = n[1] / n[3];
    head h = head_in(p[6], channels, n[2]);
    for (int64_t r = 0; r < n[0]; r++) {
        const int64_t size = NAME(whole)(y, n[1], 1);
        for (int64_t c = 0; c < n[1]; c += channels) {
            NAME(ask)(&h, (const float *)p[7] + c, channels);
            NAME(gather)(h.k, x, &h, c, channels);
            NAME(gather)(h.v, x, &h, n[1] + c, channels);
            attention_of(&h);
            for (int64_t i = 0; i < channels; i++) y[c + i] = NARROW(h.o[i / BLOCK * h.padded * BLOCK + i % BLOCK]);
        }
        y += size, x += NAME(whole)(NULL, 2 * n[1], n[2]);
    }
}

/* attention_pool_back: dx p[0] from dy p[1] and x p[5]; that by the query of each row to p[8]. n as above. */
static void NAME(attention_pool_back)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1], *x = p[5];
    float *dq = p[8];
    const int64_t channels = n[1] / n[3];
    head h = head_in(p[6], channels, n[2]);
    for (int64_t r = 0; r < n[0]; r++, dq += n[1]) {
        const int64_t size = NAME(whole)(dx, 2 * n[1], n[2]);
        for (int64_t c = 0; c < n[1]; c += channels) {
            NAME(ask)(&h, (const float *)p[7] + c, channels);
            NAME(gather)(h.k, x, &h, c, channels);
            NAME(gather)(h.v, x, &h, n[1] + c, channels);
            for (int64_t i = 0; i < h.blocks * BLOCK; i++)
                h.o[i / BLOCK * h.padded * BLOCK + i % BLOCK] = i < channels ? WIDEN(dy[c + i]) : 0;
            attention_back_of(&h);
            for (int64_t i = 0; i < channels; i++) dq[c + i] = h.dq[i / BLOCK * h.padded * BLOCK + i % BLOCK];
            NAME(scatter)(dx, h.dk, &h, c, channels);
            NAME(scatter)(dx, h.dv, &h, n[1] + c, channels);
        }
        dx += size, x += size, dy += NAME(whole)(NULL, n[1], 1);
    }
}

#undef LOAD
#undef STORE
#undef WIDEN
#undef NARROW
