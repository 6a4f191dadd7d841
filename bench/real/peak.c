/*
 * Prints one core's peak rates of vdpbf16ps and vfmadd231ps, five times. It needs a processor with avx512_bf16.
 *
 *     gcc -O2 bench/real/peak.c -o bin/peak && bin/peak
 */
#include <stdio.h>
#include <time.h>

enum { ROUNDS = 20000000, SUMS = 24, LANES = 16 };

/* REPEAT applies an instruction to independent sums, so that its latency does not count. */
#define REPEAT(instruction) \
    for (long round = 0; round < ROUNDS; round++) \
        __asm__ volatile(".irp r,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31\n" \
                         instruction " %%zmm7, %%zmm7, %%zmm\\r\n.endr" ::: "memory")

static double cpu_seconds(void) { return (double)clock() / CLOCKS_PER_SEC; }

int main(void) {
    const double gflop = 2e-9 * ROUNDS * SUMS * LANES;
    for (int i = 0; i < 5; i++) {
        const double start = cpu_seconds();
        REPEAT("vdpbf16ps");
        const double middle = cpu_seconds();
        REPEAT("vfmadd231ps");
        printf("bf16 %.0f GFLOP/s, f32 %.0f GFLOP/s\n", 2 * gflop / (middle - start), gflop / (cpu_seconds() - middle));
    }
}
