// Sums in units of 2^-44, which do not depend on their order: package internal/numeric/exact on the card.

// A float32 times 2^44 is a float32 (or infinite, and then flagged), so nothing is rounded before the truncation.
SINGLE(exact_add, (i64* acc, const float* x, int limit, int* flag, i64 n)) {
    int over = 0;
    for (i64 i = first(); i < n; i += stride()) {
        const float v = x[i];
        over |= limit - (__float_as_int(v) & 0x7fffffff);
        acc[i] += __float2ll_rz(v * 17592186044416.0f);
    }
    if (over < 0) *flag = 1; // everybody writes the same
}

// greatest returns the maximum over the 256 threads of a block, to all of them.
__device__ inline float greatest(float x) {
    __shared__ float part[THREADS / 32];
#pragma unroll
    for (int mask = 16; mask > 0; mask /= 2) x = fmaxf(x, __shfl_xor_sync(0xffffffff, x, mask));
    if (threadIdx.x % 32 == 0) part[threadIdx.x / 32] = x;
    __syncthreads();
    float m = part[0];
#pragma unroll
    for (int i = 1; i < THREADS / 32; i++) m = fmaxf(m, part[i]);
    return m;
}

// A block of threads for each block of numbers. The sum with a number that is large beside them all rounds.
SINGLE(exact_round, (float* x, i64 n)) {
    const i64 i = first();
    const float v = i < n ? x[i] : 0.0f;
    const int largest = __float_as_int(greatest(fabsf(v)));
    const float large = __int_as_float(((largest & 0x7f800000) + (9 << 23)) | 1 << 22);
    if (i < n) x[i] = __fsub_rn(__fadd_rn(v, large), large);
}

SINGLE(exact_float32, (float* dst, const i64* acc, i64 n)) {
    for (i64 i = first(); i < n; i += stride()) dst[i] = __double2float_rn(__ll2double_rn(acc[i]) * (1.0 / 17592186044416.0));
}
