// Types of the kernels' parameters. Go has the same structs in types.go; a test compares the sizes.
#pragma once

typedef long long i64;

// bf16 is the upper half of a float32.
struct bf16 {
    unsigned short bits;
};

// Normalisation is what pack_pixels applies to bytes that were scaled to [0, 1].
struct Normalisation {
    float mean[3], scale[3];
};

// Window is a pooling of n x h x w x c to n x oh x ow x c.
struct Window {
    int n, h, w, c, oh, ow, kernel, stride, pad;
};

// AdamConstants is optim.AdamConstants.
struct AdamConstants {
    float shrink, decay, keep1, new1, keep2, new2, rate, correction, eps;
};
