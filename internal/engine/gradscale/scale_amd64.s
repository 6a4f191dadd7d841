#include "go_asm.h"
#include "textflag.h"

// Both loops prefetch their numbers, which come from memory.
#define AHEAD 2048

// FILL gives all 8 numbers of the register Y, whose lower half is X, the same bits.
#define FILL(bits, X, Y) \
	MOVL         bits, AX \
	VMOVD        AX, X    \
	VPBROADCASTD X, Y

// EXPONENTS leaves Scale.exponent of the 8 squares at SI in Y0. Y8 is Shift, and Y9 is Least.
#define EXPONENTS \
	PREFETCHT0 AHEAD(SI)   \
	PREFETCHT0 AHEAD(DI)   \
	VMOVDQU    (SI), Y0    \
	VPSRLD     $23, Y0, Y0 \
	VPADDD     Y8, Y0, Y0  \
	VPSRAD     $1, Y0, Y0  \
	VPMAXSD    Y9, Y0, Y0

// func applyAVX2(x, squares *float32, n int, s *Scale)
TEXT ·applyAVX2(SB), NOSPLIT, $0-32
	MOVQ         x+0(FP), DI
	MOVQ         squares+8(FP), SI
	MOVQ         n+16(FP), CX
	MOVQ         s+24(FP), DX
	VPBROADCASTD Scale_Shift(DX), Y8
	VPBROADCASTD Scale_Least(DX), Y9
	VBROADCASTSS Scale_Limit(DX), Y10
	VBROADCASTSS Scale_Range(DX), Y11
	FILL($254, X12, Y12)        // twice the bias
	FILL($0x3b000000, X13, Y13) // the unit
	FILL($0x80000000, X14, Y14) // the sign
	VXORPS       Y14, Y10, Y7

next:
	EXPONENTS
	VPSUBD    Y0, Y12, Y0
	VPSLLD    $23, Y0, Y0
	VMOVUPS   (DI), Y1
	VMULPS    Y1, Y0, Y0
	VROUNDPS  $0, Y0, Y0
	VMINPS    Y10, Y0, Y0
	VMAXPS    Y7, Y0, Y0
	VMULPS    Y13, Y0, Y0
	VANDNPS   Y1, Y14, Y2
	VCMPPS    $2, Y11, Y2, Y2 // within the range, which NaN is not
	VBLENDVPS Y2, Y0, Y1, Y0
	VMOVUPS   Y0, (DI)
	ADDQ      $32, DI
	ADDQ      $32, SI
	SUBQ      $8, CX
	JG        next

	VZEROUPPER
	RET

// func undoAVX2(x, squares *float32, n int, s *Scale, clip float32)
TEXT ·undoAVX2(SB), NOSPLIT, $0-36
	MOVQ         x+0(FP), DI
	MOVQ         squares+8(FP), SI
	MOVQ         n+16(FP), CX
	MOVQ         s+24(FP), DX
	VPBROADCASTD Scale_Shift(DX), Y8
	VPBROADCASTD Scale_Least(DX), Y9
	FILL($const_UnitExponent, X10, Y10)
	VBROADCASTSS clip+32(FP), Y11
	VXORPS       Y12, Y12, Y12
	VSUBPS       Y11, Y12, Y12

next:
	EXPONENTS
	VPSUBD  Y10, Y0, Y0
	VPSLLD  $23, Y0, Y0
	VMULPS  (DI), Y0, Y0
	VMINPS  Y11, Y0, Y0
	VMAXPS  Y12, Y0, Y0
	VMOVUPS Y0, (DI)
	ADDQ    $32, DI
	ADDQ    $32, SI
	SUBQ    $8, CX
	JG      next

	VZEROUPPER
	RET
