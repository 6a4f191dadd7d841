/*
 * The kernels of batched.h and matmul.h that only read or write activations of the type T. Included twice by kernels.c.
 */

/* batched_transform brings activations p[0] to their Winograd's points p[1], or back with the bias p[2], if given.
 * n = rows, channels, height, width, which transform, ReLU. */
static void NAME(batched_transform)(void *const *p, const int64_t *n) {
    const convolution c = convolution_of((const int64_t[]){n[0], n[1], n[2], n[3], n[1], 1});
    for (int64_t tile = 0; tile < c.rows * c.tiles; tile++) {
        float *row = (float *)p[1] + tile / c.tiles * POINTS * n[1] * c.tiles;
        const points at = {row + tile % c.tiles * BLOCK, n[1] * c.tiles, c.tiles * BLOCK};
        if (n[4] == INPUT_TO_POINTS) NAME(from_input)(at, p[0], &c, tile);
        else if (n[4] == GRADIENT_TO_POINTS) NAME(from_output)(at, p[0], &c, tile);
        else NAME(to_output)(p[0], at, p[2], n[1], n[5], &c, tile);
    }
}

/* batched_bias adds to the bias gradient p[1], from dy p[0]. p[2] is scratch of a float for each channel. n = rows, channels, pixels. */
static void NAME(batched_bias)(void *const *p, const int64_t *n) {
    const convolution c = {.rows = n[0], .out = n[1] / BLOCK, .out_height = n[2], .out_width = 1};
    NAME(bias_gradient)(p[2], p[0], &c);
    for (int64_t o = 0; o < n[1]; o++) ((float *)p[1])[o] += ((const float *)p[2])[o];
}
