/*
 * Convolutions in three directions, on the calling thread alone, and the reorders of their weights:
 * oneDNN's, Winograd's or products of matrices where those are faster, or direct ones where oneDNN has only its
 * reference. Linear layers are convolutions whose kernel covers the image.
 */
#include "compat.h"
#include "shim.h"

#include <omp.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

static dnnl_engine_t cpu;
static __thread dnnl_stream_t stream; /* one for each thread that ever computed */

typedef struct {
    enum direction direction;
    dnnl_primitive_desc_t pd;
    dnnl_primitive_t primitive, pack; /* pack: plain f32 weights to this convolution's layout */
    layout src, weights, bias, dst, plain;
    int64_t weights_bytes, scratch_bytes, blocked;
    int64_t winograd[8]; /* if it is one of those: the numbers of its kernels, rows > 0 first, and bf16 last */
    geometry direct;     /* if it is a direct one of ours, rows > 0 */
    kernel *own, *own_pack; /* and its kernels */
    char error[160];
} convolution;

static const kernels *best(void) {
#ifdef METRIX_X86
    const int isa = dnnl_get_effective_cpu_isa();
    if ((isa & dnnl_cpu_isa_avx512_core) == dnnl_cpu_isa_avx512_core) return &kernels_avx512;
    if ((isa & dnnl_cpu_isa_avx2) == dnnl_cpu_isa_avx2) return &kernels_avx2;
#endif
    return &kernels_plain;
}

/* mx_start makes the engine; 0 is success, 2 a oneDNN whose threads cannot be held to the calling one.
 * A further call keeps the engine, since the threads' streams belong to it. */
int64_t mx_start(void) {
    if (cpu) return 0;
    const unsigned runtime = dnnl_version()->cpu_runtime;
    if (runtime != DNNL_RUNTIME_OMP && runtime != DNNL_RUNTIME_SEQ) return 2;
    omp_set_num_threads(1);
    return dnnl_engine_create(&cpu, dnnl_cpu, 0) != dnnl_success;
}

int64_t mx_abi(void) { return METRIX_ABI; }

/* mx_flushing calls a kernel with denormal numbers flushed to zero, and returns its status. Attention weights underflow, and Intel's
 * processors multiply denormal numbers in microcode, many times as slowly. */
int64_t mx_flushing(void *const *p, const int64_t *n, int64_t (*call)(void *const *, const int64_t *)) {
#ifdef METRIX_X86
    enum { FLUSH_TO_ZERO = 0x8000, DENORMALS_ARE_ZERO = 0x40 };
    const unsigned mode = __builtin_ia32_stmxcsr();
    __builtin_ia32_ldmxcsr(mode | FLUSH_TO_ZERO | DENORMALS_ARE_ZERO);
    const int64_t status = call(p, n);
    __builtin_ia32_ldmxcsr(mode);
    return status;
#else
    return call(p, n);
#endif
}

int64_t mx_block(void) { return best()->block; }

/* mx_bf16 says whether convolutions in bfloat16 run in hardware (2), emulated (1) or badly (0). */
int64_t mx_bf16(void) {
    const int isa = dnnl_get_effective_cpu_isa();
    if (best()->block != 16) return 0;
    return (isa & dnnl_cpu_isa_avx512_core_bf16) == dnnl_cpu_isa_avx512_core_bf16 ? 2 : 1;
}

int64_t mx_version(void) {
    const dnnl_version_t *v = dnnl_version();
    return v->major * 10000 + v->minor * 100 + v->patch;
}

void *mx_kernel(const char *name, int64_t bf16) {
    for (const entry *e = best()->entries; e->name; e++)
        if (!strcmp(e->name, name)) return bf16 ? (void *)e->bf16 : (void *)e->f32;
    return NULL;
}

/* mx_alloc returns zeroed memory in huge pages where the system has them. */
void *mx_alloc(int64_t bytes) {
    void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (p == MAP_FAILED) return NULL;
#ifdef MADV_HUGEPAGE
    madvise(p, bytes, MADV_HUGEPAGE);
#endif
    return p;
}

void mx_free(void *p, int64_t bytes) { munmap(p, bytes); }

/* attributes has what follows the convolution g, if one is given. */
static dnnl_status_t attributes(dnnl_primitive_attr_t *attr, const geometry *g) {
    dnnl_post_ops_t ops = NULL;
    dnnl_status_t status = dnnl_primitive_attr_create(attr);
    if (status == dnnl_success) status = dnnl_primitive_attr_set_scratchpad_mode(*attr, dnnl_scratchpad_mode_user);
    if (status != dnnl_success || !g || !(g->sum || g->relu || g->gelu)) return status;
    status = dnnl_post_ops_create(&ops);
    if (status == dnnl_success && g->sum) status = append_sum(ops);
    if (status == dnnl_success && g->relu) status = append_activation(ops, dnnl_eltwise_relu);
    if (status == dnnl_success && g->gelu) status = append_activation(ops, dnnl_eltwise_gelu_erf);
    if (status == dnnl_success) status = dnnl_primitive_attr_set_post_ops(*attr, ops);
    if (ops) dnnl_post_ops_destroy(ops);
    return status;
}

static int64_t larger(int64_t a, int64_t b) { return a > b ? a : b; }

static int64_t scratch_of(const_dnnl_primitive_desc_t pd) {
    return dnnl_memory_desc_get_size((layout)dnnl_primitive_desc_query_md(pd, dnnl_query_scratchpad_md, 0));
}

static layout queried(const_dnnl_primitive_desc_t pd, dnnl_query_t what) {
    return (layout)dnnl_primitive_desc_query_md(pd, what, 0);
}

/* as_one_image makes one image of all rows of a product of matrices with channels last, so that oneDNN's products span them. A column of
 * tokens becomes a line, because oneDNN's weight gradients go line by line. */
static geometry as_one_image(geometry g) {
    if (!g.last || g.kernel_height * g.kernel_width != 1 || g.stride != 1 || g.pad != 0) return g;
    if (g.width == 1) {
        g.width = g.out_width = g.height;
        g.height = 1;
    }
    g.height = g.out_height = g.rows * g.height;
    g.rows = 1;
    return g;
}

/* describe makes the descriptor; weights may be NULL for the library's choice. */
static dnnl_status_t describe(convolution *c, const geometry *asked, layout weights) {
    const geometry shape = as_one_image(*asked), *g = &shape;
    const dnnl_dims_t src = {g->rows, g->in, g->height, g->width}, dst = {g->rows, g->out, g->out_height, g->out_width};
    const dnnl_dims_t w = {g->out, g->in, g->kernel_height, g->kernel_width}, b = {g->out};
    const dnnl_dims_t stride = {g->stride, g->stride}, pad = {g->pad, g->pad};
    const dnnl_dims_t end = {
            (g->out_height - 1) * g->stride + g->kernel_height - g->height - g->pad,
            (g->out_width - 1) * g->stride + g->kernel_width - g->width - g->pad};
    const dnnl_data_type_t type = g->bf16 ? dnnl_bf16 : dnnl_f32;
    const dnnl_data_type_t weights_type = g->direction == BACKWARD_WEIGHTS ? dnnl_f32 : type;
    const dnnl_format_tag_t order = g->last ? dnnl_nhwc : best()->block == 16 ? dnnl_nChw16c : dnnl_nChw8c;
    dnnl_primitive_attr_t attr = NULL;
    dnnl_status_t status = attributes(&attr, g);
    c->src = layout_new(4, src, type, g->plain_input && !g->last ? dnnl_nchw : order);
    c->dst = layout_new(4, dst, type, order);
    c->plain = layout_new(4, w, dnnl_f32, dnnl_oihw);
    if (g->bias) c->bias = layout_new(1, b, dnnl_f32, dnnl_x);
    layout any = weights ? NULL : layout_new(4, w, weights_type, dnnl_format_tag_any);
    if (status == dnnl_success)
        status = convolution_desc(&c->pd, g->direction, cpu, attr, c->src, weights ? weights : any, c->bias, c->dst,
                stride, pad, end);
    layout_free(any);
    if (attr) dnnl_primitive_attr_destroy(attr);
    return status;
}

/* way names oneDNN's implementation of a convolution. */
static const char *way(const convolution *c) {
    const char *name = "";
    dnnl_primitive_desc_query(c->pd, dnnl_query_impl_info_str, 0, &name);
    return name;
}

/* is_slow says whether oneDNN would compute a convolution with channels last by its reference, or by unrolling the image. */
static int is_slow(const convolution *c) { return strstr(way(c), "ref") || strstr(way(c), "gemm:"); }

/* forget frees what describe has made. */
static void forget(convolution *c) {
    if (c->pd) dnnl_primitive_desc_destroy(c->pd);
    layout_free(c->src);
    layout_free(c->dst);
    layout_free(c->bias);
    layout_free(c->plain);
    c->pd = NULL;
    c->src = c->dst = c->bias = c->plain = NULL;
}

/* describe_weights asks for weight gradients in the layout that unpack knows; c->blocked says
 * whether that worked. */
static dnnl_status_t describe_weights(convolution *c, const geometry *g) {
    const dnnl_dims_t w = {g->out, g->in, g->kernel_height, g->kernel_width};
    const int wide = best()->block == 16;
    layout known = layout_new(4, w, dnnl_f32,
            g->plain_input ? (wide ? dnnl_Ohwi16o : dnnl_Ohwi8o) : (wide ? dnnl_OIhw16i16o : dnnl_OIhw8i8o));
    dnnl_status_t status = describe(c, g, known);
    c->blocked = status == dnnl_success && !(g->last && is_slow(c));
    layout_free(known);
    if (c->blocked) return status;
    forget(c);
    return describe(c, g, NULL);
}

/* suits_winograd says whether a convolution is faster by Winograd's way: not if most of a tile would lie
 * outside of the picture, nor, where kernels are read, if there are so many channels or so few tiles
 * that reading 36 values of a kernel instead of 9 costs more than is saved, in time or memory: in
 * bfloat16, where the direct way is twice as fast, less is saved. It must not depend on the number of
 * rows. */
static int suits_winograd(const geometry *g) {
    const int64_t tiles = (g->out_height + 3) / 4 * ((g->out_width + 3) / 4), size = g->in * larger(g->out, g->whole_out);
    if (best() == &kernels_plain || g->last || g->plain_input || g->stride != 1 || g->pad > 2) return 0;
    if (g->kernel_height != 3 || g->kernel_width != 3) return 0;
    if (g->out_height != g->height + 2 * g->pad - 2 || g->out_width != g->width + 2 * g->pad - 2) return 0;
    if (g->out_height * g->out_width < 8 * tiles) return 0;
    return g->direction == BACKWARD_WEIGHTS || size <= (tiles >= 4 && (!g->bf16 || g->paired) ? 256 * 256 : 128 * 128);
}

/* by_winograd sets c up without oneDNN. */
static void by_winograd(convolution *c, const geometry *g) {
    const int64_t block = best()->block, in = (g->in + block - 1) / block * block, out = (g->out + block - 1) / block * block;
    const int back = g->direction == BACKWARD_DATA, weights = g->direction == BACKWARD_WEIGHTS;
    const int64_t n[8] = {g->rows, back ? g->out : g->in, back ? g->out_height : g->height, back ? g->out_width : g->width,
            back ? g->in : g->out, back ? 2 - g->pad : g->pad, g->relu, g->bf16};
    memcpy(c->winograd, n, sizeof n);
    c->weights_bytes = in * out * (weights ? 9 : 36) * 4;
    c->scratch_bytes = best()->winograd_scratch(n, weights);
    c->blocked = weights;
}

/* by_ourselves sets c up as a direct convolution. */
static void by_ourselves(convolution *c, const geometry *g) {
    const int64_t block = best()->block, in = g->plain_input ? g->in : (g->in + block - 1) / block * block;
    c->direct = *g;
    c->weights_bytes = in * ((g->out + block - 1) / block * block) * g->kernel_height * g->kernel_width * 4;
    c->blocked = g->direction == BACKWARD_WEIGHTS;
    c->own = (c->blocked ? best()->direct_weights : best()->direct)[g->bf16];
    c->own_pack = best()->direct_pack;
}

/* miscomputed says whether oneDNN's result would be wrong. Where it emulates bfloat16, its 1 x 1 kernel
 * has too few registers for five pixels and five blocks of channels, as in a ViT with 2 x 2 patches.
 * With AVX-512, its weight gradient in single precision is wrong for a linear layer over a map that is 14 to 19 pixels wide and
 * at least 16 high. */
static int miscomputed(const geometry *g) {
    if (g->direction == BACKWARD_WEIGHTS)
        return !g->bf16 && best()->block == 16 && g->out_width == 1 && g->kernel_width >= 14 && g->kernel_width <= 19 && g->kernel_height >= 16;
    if (!g->bf16 || mx_bf16() != 1) return 0;
    return g->kernel_height * g->kernel_width == 1 && g->out_height * g->out_width == 5
            && (g->direction == BACKWARD_DATA ? g->in : g->out) > 64;
}

/* by_pointwise sets c up as a product of matrices. */
static void by_pointwise(convolution *c, const geometry *g) {
    by_ourselves(c, g);
    c->own = mx_kernel("pointwise", 0);
    c->own_pack = mx_kernel("pointwise_pack", 0);
    ((kernel *)mx_kernel("pointwise_scratch", 0))((void *[]){&c->scratch_bytes}, (const int64_t[]){0, 0});
}

static convolution *refused(convolution *c, const char *why) {
    snprintf(c->error, sizeof c->error, "%s", why);
    return c;
}

/* mx_conv makes a convolution. If like is given, weights have its layout. The result has an error
 * (see mx_conv_error) if it is of no use. */
void *mx_conv(const geometry *g, const convolution *like) {
    omp_set_num_threads(1);
    convolution *c = calloc(1, sizeof *c);
    dnnl_primitive_desc_t pack = NULL;
    dnnl_primitive_attr_t attr = NULL;
    if (!c) return NULL;
    c->direction = g->direction;
    const geometry shape = as_one_image(*g);
    if (g->last && miscomputed(&shape)) return refused(c, "oneDNN computes it wrongly");
    if (suits_winograd(g)) {
        by_winograd(c, g);
        return c;
    }
    if (g->pointwise && g->direction != BACKWARD_WEIGHTS) {
        by_pointwise(c, g);
        return c;
    }
    if ((like && like->direct.rows) || miscomputed(g)) {
        by_ourselves(c, g);
        return c;
    }
    dnnl_status_t status = g->direction == BACKWARD_WEIGHTS && !like ? describe_weights(c, g)
                                                                     : describe(c, g, like ? like->weights : NULL);
    if (like) c->blocked = like->blocked;
    else if (g->last && status == dnnl_success && is_slow(c))
        return refused(c, "oneDNN has no fast kernel for it with channels last");
    else if (status == dnnl_success && strstr(way(c), "ref")) {
        by_ourselves(c, g);
        return c;
    }
    if (status == dnnl_success) status = dnnl_primitive_create(&c->primitive, c->pd);
    if (status == dnnl_success) {
        c->weights = queried(c->pd, g->direction == BACKWARD_WEIGHTS ? dnnl_query_diff_weights_md : dnnl_query_weights_md);
        c->weights_bytes = dnnl_memory_desc_get_size(c->weights);
        c->scratch_bytes = scratch_of(c->pd);
        status = attributes(&attr, NULL);
    }
    if (status == dnnl_success)
        status = g->direction == BACKWARD_WEIGHTS
                ? dnnl_reorder_primitive_desc_create(&pack, c->weights, cpu, c->plain, cpu, attr)
                : dnnl_reorder_primitive_desc_create(&pack, c->plain, cpu, c->weights, cpu, attr);
    if (status == dnnl_success) c->scratch_bytes = larger(c->scratch_bytes, scratch_of(pack));
    if (status == dnnl_success) status = dnnl_primitive_create(&c->pack, pack);
    if (pack) dnnl_primitive_desc_destroy(pack);
    if (attr) dnnl_primitive_attr_destroy(attr);
    if (status != dnnl_success) snprintf(c->error, sizeof c->error, "oneDNN refuses it with status %d", (int)status);
    return c;
}

/* mx_conv_way names what computes a convolution. */
const char *mx_conv_way(const convolution *c) { return c->winograd[0] ? "winograd" : c->direct.rows ? "direct" : way(c); }

const char *mx_conv_error(const convolution *c) { return c ? c->error : "out of memory"; }
int64_t mx_conv_weights(const convolution *c) { return c->weights_bytes; }
int64_t mx_conv_scratch(const convolution *c) { return c->scratch_bytes; }
int64_t mx_conv_blocked(const convolution *c) { return c->blocked; }

void mx_conv_free(convolution *c) {
    if (!c) return;
    if (c->primitive) dnnl_primitive_destroy(c->primitive);
    if (c->pack) dnnl_primitive_destroy(c->pack);
    forget(c);
    free(c);
}

static int64_t execute(dnnl_primitive_t primitive, const int *ids, const layout *layouts, void *const *data, int count,
        void *scratch, const convolution *c) {
    dnnl_exec_arg_t args[6];
    int made = 0;
    dnnl_status_t status = dnnl_success;
    omp_set_num_threads(1);
    if (!stream) status = dnnl_stream_create(&stream, cpu, dnnl_stream_default_flags);
    for (int i = 0; i < count && status == dnnl_success; i++) {
        if (!layouts[i] || !data[i]) continue;
        args[made].arg = ids[i];
        status = dnnl_memory_create(&args[made].memory, layouts[i], cpu, data[i]);
        made += status == dnnl_success;
    }
    layout pad = queried(c->pd, dnnl_query_scratchpad_md);
    if (status == dnnl_success && primitive == c->primitive && dnnl_memory_desc_get_size(pad) > 0) {
        args[made].arg = DNNL_ARG_SCRATCHPAD;
        status = dnnl_memory_create(&args[made].memory, pad, cpu, scratch);
        made += status == dnnl_success;
    }
    if (status == dnnl_success) status = dnnl_primitive_execute(primitive, stream, made, args);
    while (made > 0) dnnl_memory_destroy(args[--made].memory);
    return status;
}

/* run_own runs a convolution without oneDNN, by one of its kernels. */
static void run_own(const convolution *c, void *const *p, kernel *own, const int64_t *n) {
    void *const there[] = {p[1], p[2], p[3], p[4], p[5]}, *const back[] = {p[4], p[2], NULL, p[1], p[5]};
    own(c->direction == BACKWARD_DATA ? back : there, n);
}

/* mx_conv_run: p = convolution, src, weights, bias or 0, dst, scratch. Backward passes write src or
 * weights and bias. The result is 0 or oneDNN's status. */
int64_t mx_conv_run(void *const *p, const int64_t *n) {
    const convolution *c = p[0];
    if (c->winograd[0]) {
        run_own(c, p, (c->direction == BACKWARD_WEIGHTS ? best()->winograd_weights : best()->winograd)[c->winograd[7]], c->winograd);
        return 0;
    }
    if (c->direct.rows) {
        run_own(c, p, c->own, &c->direct.direction);
        return 0;
    }
    const layout layouts[] = {c->src, c->weights, c->bias, c->dst};
    static const int ids[][4] = {
            {DNNL_ARG_SRC, DNNL_ARG_WEIGHTS, DNNL_ARG_BIAS, DNNL_ARG_DST},
            {DNNL_ARG_DIFF_SRC, DNNL_ARG_WEIGHTS, DNNL_ARG_BIAS, DNNL_ARG_DIFF_DST},
            {DNNL_ARG_SRC, DNNL_ARG_DIFF_WEIGHTS, DNNL_ARG_DIFF_BIAS, DNNL_ARG_DIFF_DST}};
    (void)n;
    return execute(c->primitive, ids[c->direction], layouts, p + 1, 4, p[5], c);
}

/* mx_conv_pack: plain f32 weights p[1] to the convolution's layout p[2]; for weight gradients the
 * way back. p[0] = convolution. */
int64_t mx_conv_pack(void *const *p, const int64_t *n) {
    const convolution *c = p[0];
    if (c->winograd[0]) {
        const int64_t back = c->direction == BACKWARD_DATA, *w = c->winograd;
        best()->winograd_pack(p + 1, (const int64_t[]){back ? w[1] : w[4], back ? w[4] : w[1], back});
        return 0;
    }
    if (c->direct.rows) {
        c->own_pack(p + 1, &c->direct.direction);
        return 0;
    }
    static const int ids[] = {DNNL_ARG_FROM, DNNL_ARG_TO};
    const layout there[] = {c->plain, c->weights}, back[] = {c->weights, c->plain};
    (void)n;
    return execute(c->pack, ids, c->direction == BACKWARD_WEIGHTS ? back : there, p + 1, 2, NULL, c);
}
