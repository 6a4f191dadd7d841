// The kernels of the CUDA engine: one list of names, parameters and contracts.
//
// KERNEL(name, parameters) is one kernel; KERNEL_T(name, parameters) is two, name_f32 and name_bf16, for the
// type T of activations. The file is included several times with these macros defined differently: for the
// declarations (device.h), for the table of the CPU emulator, and it is read by the Go tests.
//
// Parameters: T* and float* are device pointers, int is 32 bits, i64 is 64 bits, structs (types.h) go by
// value. Outputs come first. "May be null" is said where it is allowed. dst and src of elementwise kernels
// may be the same buffer where the contract says so; otherwise buffers must not overlap.
//
// Layouts: an activation is rows of NHWC pixels, that is a matrix of pixels x channels; c is the number of
// channels in memory. Vectors of 16 bytes are used where c (or n) is a multiple of their length, which needs
// pointers at multiples of 16 bytes. Parameters are float32 in the canonical flat block.
//
// Launch geometry (launch.go computes it; 256 threads a block unless said):
//   each(n)               grid of blocks that stride over n elements; any grid is right
//   columns(area, c, T)   block (x, y), grid (column blocks, slices of the pixels, images): see Columns in
//                         launch.go. A batch norm is one image of rows x pixels pixels.
//   warps(n)              a warp for each of n rows: block (32, 8), grid ceil(n / 8)
//   blocks(n)             a block of 256 for each of n
//   tiles(area, c, n)     block (32, 8), grid (ceil(area/32), ceil(c/32), n)
//
// Every result is deterministic: no floating-point atomics, and reductions are trees whose shape depends on
// the sizes alone, never on the device.

// ---- elementwise: each(n) ----

// dst = a + b. dst may be a or b.
KERNEL_T(add, (T* dst, const T* a, const T* b, i64 n))
// dst = max(src, 0). dst may be src.
KERNEL_T(relu, (T* dst, const T* src, i64 n))
// dx = y > 0 ? dy : 0, y being the output of the ReLU. dx may be dy.
KERNEL_T(relu_backward, (T* dx, const T* dy, const T* y, i64 n))

// ---- layouts ----

// y, n rows of area x padded (NHWC) = x, n rows of c x area floats (CHW), channels [c, padded) zero. tiles(area, padded, n)
KERNEL_T(pack, (T* y, const float* x, int c, int area, int padded))
// y, n rows of c x area floats = x, n rows of area x c. tiles(area, c, n)
KERNEL_T(unpack, (float* y, const T* x, int c, int area))
// Images of bytes, n x h x w x 3 (HWC), those with mirrored[i] not 0 left to right: y = (byte x (1/255) -
// mean[channel]) x scale[channel], every operation rounded by itself as in engine.Input, channels [3, padded) zero.
// 3 <= padded <= 8. each(n * h * w)
KERNEL_T(pack_pixels, (T* y, const unsigned char* x, const unsigned char* mirrored, Normalisation norm, int h, int w, int padded, int n))
// A convolution weight: dst[(k taps + t) padded + c] (KRSC) = src[(k c + c) taps + t] (OIHW), padding zero. each(k * taps * padded)
KERNEL_T(weights, (T* dst, const float* src, int k, int c, int taps, int padded))
// dst[(k c + c) taps + t] += src[(k taps + t) padded + c]: a KRSC gradient into the flat OIHW block. each(k * c * taps)
KERNEL_T(weights_gradient, (float* dst, const T* src, int k, int c, int taps, int padded))

// ---- batch norm and group norm: columns(area, c, T) with grid z = images ----
// Group norm: images = rows, area = pixels of a row, groups = its groups. Batch norm: images = 1, area = rows x
// pixels, groups = c. A set is what is normalised together: set = image x groups + channel / (c / groups).

// partial[((image x slices + slice) x 2 + k) x c + channel] = mean (k = 0) and sum of squared distances from it
// (k = 1) of the channel over a slice. slices = gridDim.y.
KERNEL_T(norm_partial, (float* partial, const T* x, int area, int c))
// Live batch norm: mean[c] and inverse[c] = 1/sqrt(biased variance + eps) from partial; if the sums are not null,
// mean_sum[c] += mean and variance_sum[c] += unbiased variance (area >= 2). block (32, 8), grid ceil(c / 32).
KERNEL(batch_statistics, (float* mean, float* inverse, float* mean_sum, float* variance_sum, const float* partial, int slices, int area, int c, float eps))
// Batch norm with running statistics: mean = running_mean, inverse = 1/sqrt(running_var + eps). each(c)
KERNEL(running_statistics, (float* mean, float* inverse, const float* running_mean, const float* running_var, float eps, int c))
// Group norm: mean and inverse of each of the images x groups sets. warps(images * groups)
KERNEL(group_statistics, (float* mean, float* inverse, const float* partial, int slices, int area, int c, int groups, int images, float eps))
// y = (x - mean[set]) inverse[set] weight[channel] + bias[channel], + residual (may be null), then max(., 0) if
// relu is not 0. y may be x or residual. The images are gridDim.z.
KERNEL_T(norm_apply, (T* y, const T* x, const T* residual, const float* mean, const float* inverse, const float* weight, const float* bias, int area, int c, int groups, int relu))
// Backward, first pass. g = dy, or where y is not null dy masked by y > 0 (the output of a ReLU behind the norm).
// partial[(image x slices + slice) x 2 + k][channel] = sum of g (k = 0), of g xhat (k = 1) over a slice.
KERNEL_T(norm_backward_partial, (float* partial, const T* dy, const T* y, const T* x, const float* mean, const float* inverse, int area, int c, int groups))
// The sums of partial[count][2][c] over its first extent, count = images x slices: dbias[c] += that of g, dweight[c]
// += that of g xhat, and for a live batch norm sums[c][2] = weight[c] x both. sums, or both gradients (and then
// weight is still read if sums is not), may be null. block (32, 8), grid ceil(c / 32).
KERNEL(norm_backward_reduce, (float* sums, float* dweight, float* dbias, const float* partial, const float* weight, int count, int c))
// Group norm only: sums[set][2] = sum over slices and the set's channels of weight[channel] partial. warps(images * groups)
KERNEL(group_backward_sums, (float* sums, const float* partial, const float* weight, int slices, int c, int groups, int images))
// dx = inverse[set] (weight g - (s0 + xhat s1) / n), with s0, s1 = sums[set][2] the sums of weight g and weight g xhat
// over the set, of norm_backward_reduce (batch norm) or group_backward_sums, and n = area x c / groups its size.
// Null sums: statistics are constants (frozen), dx = inverse weight g.
// If dresidual is not null it receives g. dx or dresidual may be dy.
KERNEL_T(norm_backward_apply, (T* dx, T* dresidual, const T* dy, const T* y, const T* x, const float* mean, const float* inverse, const float* weight, const float* sums, int area, int c, int groups))

// ---- bias ----

// y[row][channel] += bias[channel]. each(rows * c)
KERNEL_T(bias, (T* y, const float* bias, i64 rows, int c))
// partial[slice][c] = sum of dy over a slice of the rows. columns(rows, c, T), one image.
KERNEL_T(bias_partial, (float* partial, const T* dy, int rows, int c))
// dst[c] += sum of partial[count][c]. block (32, 8), grid ceil(c / 32).
KERNEL(bias_reduce, (float* dst, const float* partial, int count, int c))

// ---- pooling ----

// y and from, n x oh x ow x c: the largest value of each kernel x kernel window and its place in the window (row
// x kernel + column, the first in row-major order; kernel <= 15). Padding never wins; from is
// aligned like the vectors of y. each(n * oh * ow * c)
KERNEL_T(maxpool, (T* y, unsigned char* from, const T* x, Window window))
// dx, n x h x w x c = sum of dy over the windows that took it, in row-major order of the windows. each(n * h * w * c)
KERNEL_T(maxpool_backward, (T* dx, const T* dy, const unsigned char* from, Window window))
// y[n][c] (float32) = average + maximum over area; from[n][c] = pixel of the first maximum. each(n * c)
KERNEL_T(avgmax, (float* y, int* from, const T* x, int n, int area, int c))
// dx[n][area][c] = dy[n][c] / area, + dy[n][c] at from. each(n * area * c)
KERNEL_T(avgmax_backward, (T* dx, const float* dy, const int* from, int n, int area, int c))

// ---- head, all float32 ----

// y = x / max(length, eps), length[row] = |x|. warps(n)
KERNEL(l2norm, (float* y, float* length, const float* x, int n, int d, float eps))
// dx = (dy - y (y . dy)) / length; 0 where length < eps. dx may be dy. warps(n)
KERNEL(l2norm_backward, (float* dx, const float* dy, const float* y, const float* length, int n, int d, float eps))

// ---- sums that do not depend on their order: the arithmetic of internal/numeric/exact ----

// acc += (int64)(x 2^44), truncated; *flag = 1 if a magnitude's bits exceed limit (float32 bits of exact.Max(count)).
KERNEL(exact_add, (i64* acc, const float* x, int limit, int* flag, i64 n))
// x = x rounded as exact.AddRounded does, in blocks of 256. blocks(ceil(n / 256))
KERNEL(exact_round, (float* x, i64 n))
// dst = acc 2^-44, rounded as exact.Float32 rounds. each(n)
KERNEL(exact_float32, (float* dst, const i64* acc, i64 n))

// ---- optimizer on the flat block: the arithmetic of package optim ----
// Each launch is for one group of parameters. each(n)

KERNEL(adam, (float* params, float* mean, float* square, const float* grads, AdamConstants c, i64 n))
KERNEL(sgd, (float* params, float* buffer, const float* grads, float rate, float decay, float momentum, i64 n))
// x clamped to [-limit, limit]; NaN stays. each(n)
KERNEL(clip_value, (float* x, float limit, i64 n))
