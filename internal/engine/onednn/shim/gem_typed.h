/* The generalised mean of each channel. Included once for each type of activations by kernels.c. */
#define LOAD JOIN(load, TYPE)
#define STORE JOIN(store, TYPE)

/* gem: y p[0] = (mean of v^e)^(1/e) over the pixels of x p[1], v = max(x, p[4][0]), for the exponent e = p[3][0]. The means go
 * to p[2]. n = rows, C, P. */
static void NAME(gem)(void *const *p, const int64_t *n) {
    T *y = p[0];
    const T *x = p[1];
    float *means = p[2];
    const float e = *(const float *)p[3], least = *(const float *)p[4];
    for (int64_t r = 0; r < n[0]; r++)
        for (int64_t c = 0; c < n[1]; c += BLOCK, y += BLOCK, means += BLOCK) {
            V sum = {0};
            for (int64_t i = 0; i < n[2]; i++, x += BLOCK) sum += exponential(logarithm(larger(LOAD(x), (V){0} + least)) * e);
            const V mean = sum / (float)n[2];
            put(means, mean);
            STORE(y, select(inside(c, n[1]), exponential(logarithm(mean) / e)));
        }
}

/* gem_back: dx p[0] from dy p[1], x p[2] and the means p[5]. The gradient with respect to the exponent goes to p[6], a float
 * for each row. p[3], p[4] and n as above. */
static void NAME(gem_back)(void *const *p, const int64_t *n) {
    T *dx = p[0];
    const T *dy = p[1], *x = p[2];
    const float *means = p[5];
    const float e = *(const float *)p[3], least = *(const float *)p[4];
    for (int64_t r = 0; r < n[0]; r++) {
        V total = {0};
        for (int64_t c = 0; c < n[1]; c += BLOCK, dy += BLOCK, means += BLOCK) {
            const V mean = get(means), log_mean = logarithm(mean), slope = LOAD(dy) * exponential(log_mean / e) / mean;
            V logs = {0};
            for (int64_t i = 0; i < n[2]; i++, x += BLOCK, dx += BLOCK) {
                const V v = larger(LOAD(x), (V){0} + least), log = logarithm(v), share = exponential(log * e) / (float)n[2];
                logs += share * log;
                STORE(dx, select(v > least, slope * share / v));
            }
            total += slope * (logs - mean * log_mean / e) / e;
        }
        float sum = 0;
        for (int l = 0; l < BLOCK; l++) sum += total[l];
        ((float *)p[6])[r] = sum;
    }
}

#undef LOAD
#undef STORE
