#include "textflag.h"

DATA magnitude<>+0(SB)/4, $0x7fffffff
GLOBL magnitude<>(SB), RODATA|NOPTR, $4

// 2^44 in float32 and 2^-44 in float64: 1/Unit and Unit.
DATA perUnit<>+0(SB)/4, $0x55800000
GLOBL perUnit<>(SB), RODATA|NOPTR, $4
DATA unit<>+0(SB)/8, $0x3d30000000000000
GLOBL unit<>(SB), RODATA|NOPTR, $8

// 1.5 times 2^52: a float64 has an integer of up to 2^51 in its lowest bits once this is added.
DATA shift<>+0(SB)/8, $0x4338000000000000
GLOBL shift<>(SB), RODATA|NOPTR, $8

// The halves of an int64 are float64 in the lowest bits of these, 2^52 and 2^84 + 2^63; both is their sum.
DATA lower<>+0(SB)/8, $0x4330000000000000
GLOBL lower<>(SB), RODATA|NOPTR, $8
DATA upper<>+0(SB)/8, $0x4530000080000000
GLOBL upper<>(SB), RODATA|NOPTR, $8
DATA both<>+0(SB)/8, $0x4530000080100000
GLOBL both<>(SB), RODATA|NOPTR, $8

// LARGEST leaves the largest of the 8 numbers of Y2 in AX.
#define LARGEST \
	VEXTRACTI128 $1, Y2, X3 \
	VPMAXUD      X3, X2, X2 \
	VPSHUFD      $0x4e, X2, X3 \
	VPMAXUD      X3, X2, X2 \
	VPSHUFD      $0xb1, X2, X3 \
	VPMAXUD      X3, X2, X2 \
	VMOVD        X2, AX

// func largestAVX2(x *float32, n int) uint32
TEXT ·largestAVX2(SB), NOSPLIT, $0-20
	MOVQ x+0(FP), SI
	MOVQ n+8(FP), CX
	VPBROADCASTD magnitude<>(SB), Y0
	VPXOR Y2, Y2, Y2

next:
	SUBQ $8, CX
	JL   done
	VPAND (SI), Y0, Y3
	VPMAXUD Y3, Y2, Y2
	ADDQ $32, SI
	JMP  next

done:
	LARGEST
	MOVL AX, ret+16(FP)
	VZEROUPPER
	RET

// func addAVX2(acc *int64, x *float32, n int, c float32) (largest uint32)
TEXT ·addAVX2(SB), NOSPLIT, $0-36
	MOVQ acc+0(FP), DI
	MOVQ x+8(FP), SI
	MOVQ n+16(FP), CX
	VBROADCASTSS perUnit<>(SB), Y0
	VBROADCASTSD shift<>(SB), Y1
	VBROADCASTSS c+24(FP), Y4
	VPBROADCASTD magnitude<>(SB), Y5
	VPXOR Y6, Y6, Y6

next:
	SUBQ $8, CX
	JL   done
	VPAND (SI), Y5, Y7
	VPMAXUD Y7, Y6, Y6
	VADDPS (SI), Y4, Y2
	VSUBPS Y4, Y2, Y2
	VMULPS Y0, Y2, Y2
	VROUNDPS $3, Y2, Y2 // towards zero
	VEXTRACTF128 $1, Y2, X3
	VCVTPS2PD X2, Y2
	VCVTPS2PD X3, Y3
	VADDPD Y1, Y2, Y2
	VADDPD Y1, Y3, Y3
	VPSUBQ Y1, Y2, Y2
	VPSUBQ Y1, Y3, Y3
	VPADDQ (DI), Y2, Y2
	VPADDQ 32(DI), Y3, Y3
	VMOVDQU Y2, (DI)
	VMOVDQU Y3, 32(DI)
	ADDQ $32, SI
	ADDQ $64, DI
	JMP  next

done:
	VMOVDQA Y6, Y2
	LARGEST
	MOVL AX, largest+32(FP)
	VZEROUPPER
	RET

// func shortAVX2(dst *byte, x *float32, n int, scale float32)
TEXT ·shortAVX2(SB), NOSPLIT, $0-28
	MOVQ dst+0(FP), DI
	MOVQ x+8(FP), SI
	MOVQ n+16(FP), CX
	VBROADCASTSS scale+24(FP), Y0

next:
	SUBQ $16, CX
	JL   done
	VMULPS (SI), Y0, Y1
	VMULPS 32(SI), Y0, Y2
	VCVTPS2DQ Y1, Y1 // rounds to the nearest
	VCVTPS2DQ Y2, Y2
	VPACKSSDW Y2, Y1, Y1
	VPERMQ $0xd8, Y1, Y1
	VMOVDQU Y1, (DI)
	ADDQ $64, SI
	ADDQ $32, DI
	JMP  next

done:
	VZEROUPPER
	RET

// func float32AVX2(dst *float32, acc *int64, n int) (largest uint32)
TEXT ·float32AVX2(SB), NOSPLIT, $0-28
	MOVQ dst+0(FP), DI
	MOVQ acc+8(FP), SI
	MOVQ n+16(FP), CX
	VPBROADCASTD magnitude<>(SB), Y0
	VBROADCASTSD unit<>(SB), Y1
	VPXOR Y2, Y2, Y2
	VBROADCASTSD lower<>(SB), Y8
	VBROADCASTSD upper<>(SB), Y9
	VBROADCASTSD both<>(SB), Y10

next:
	SUBQ $8, CX
	JL   done
	VMOVDQU (SI), Y4
	VMOVDQU 32(SI), Y5
	VPSRLQ $32, Y4, Y6
	VPSRLQ $32, Y5, Y7
	VPBLENDD $0x55, Y4, Y8, Y4
	VPBLENDD $0x55, Y5, Y8, Y5
	VPXOR Y9, Y6, Y6
	VPXOR Y9, Y7, Y7
	VSUBPD Y10, Y6, Y6
	VSUBPD Y10, Y7, Y7
	VADDPD Y4, Y6, Y6 // rounds as a conversion does
	VADDPD Y5, Y7, Y7
	VMULPD Y1, Y6, Y6
	VMULPD Y1, Y7, Y7
	VCVTPD2PSY Y6, X6
	VCVTPD2PSY Y7, X7
	VINSERTF128 $1, X7, Y6, Y6
	VMOVUPS Y6, (DI)
	VPAND Y0, Y6, Y6
	VPMAXUD Y6, Y2, Y2
	ADDQ $64, SI
	ADDQ $32, DI
	JMP  next

done:
	LARGEST
	MOVL AX, largest+24(FP)
	VZEROUPPER
	RET

// func addIntegersAVX2(dst, src *int64, n int)
TEXT ·addIntegersAVX2(SB), NOSPLIT, $0-24
	MOVQ dst+0(FP), DI
	MOVQ src+8(FP), SI
	MOVQ n+16(FP), CX

next:
	PREFETCHT0 2048(SI)
	VMOVDQU    (SI), Y0
	VMOVDQU    32(SI), Y1
	VPADDQ     (DI), Y0, Y0
	VPADDQ     32(DI), Y1, Y1
	VMOVDQU    Y0, (DI)
	VMOVDQU    Y1, 32(DI)
	ADDQ       $64, SI
	ADDQ       $64, DI
	SUBQ       $8, CX
	JG         next

	VZEROUPPER
	RET
