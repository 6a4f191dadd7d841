// Updates of the flat block, in the order of operations of package optim: every product and sum is rounded by
// itself, so that the bits are those of the Go loops on a processor that does not fuse them either.

__device__ __forceinline__ float mul(float a, float b) { return __fmul_rn(a, b); }
__device__ __forceinline__ float plus(float a, float b) { return __fadd_rn(a, b); }

SINGLE(adam, (float* params, float* mean, float* square, const float* grads, AdamConstants c, i64 n)) {
    for (i64 i = first(); i < n; i += stride()) {
        float p = params[i];
        const float g = plus(grads[i], mul(c.decay, p));
        p = mul(p, c.shrink);
        const float m = plus(mul(c.keep1, mean[i]), mul(c.new1, g));
        const float v = plus(mul(c.keep2, square[i]), mul(mul(c.new2, g), g));
        mean[i] = m;
        square[i] = v;
        params[i] = plus(p, -__fdiv_rn(mul(c.rate, m), plus(__fdiv_rn(__fsqrt_rn(v), c.correction), c.eps)));
    }
}

SINGLE(sgd, (float* params, float* buffer, const float* grads, float rate, float decay, float momentum, i64 n)) {
    for (i64 i = first(); i < n; i += stride()) {
        const float p = params[i];
        const float b = plus(mul(momentum, buffer[i]), plus(grads[i], mul(decay, p)));
        buffer[i] = b;
        params[i] = plus(p, -mul(rate, b));
    }
}

SINGLE(clip_value, (float* x, float limit, i64 n)) {
    for (i64 i = first(); i < n; i += stride()) {
        const float v = x[i];
        x[i] = v > limit ? limit : v < -limit ? -limit : v;
    }
}
