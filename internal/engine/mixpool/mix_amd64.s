#include "textflag.h"

// MIX is OUT = first a + second b, for 8 channels at an offset.
#define MIX(AT, OUT) \
	VMULPS AT(SI), Y14, OUT \
	VMULPS AT(DX), Y15, Y10 \
	VADDPS Y10, OUT, OUT

// KEEP takes the mix at an offset and its slot, Y12, where it is above the largest so far. Slots ascend, so the latest is the largest.
#define KEEP(AT, LARGEST, SLOT) \
	MIX(AT, Y8)                   \
	VCMPPS  $0x1e, LARGEST, Y8, Y9 \
	VMAXPS  LARGEST, Y8, LARGEST  \
	VPAND   Y12, Y9, Y9           \
	VPMAXSD Y9, SLOT, SLOT

// func mixBlockAVX2(dst *[lanes]float32, slots *[lanes]int32, a, b *float32, n int, first, second float32)
TEXT ·mixBlockAVX2(SB), NOSPLIT, $0-48
	MOVQ         dst+0(FP), DI
	MOVQ         slots+8(FP), BX
	MOVQ         a+16(FP), SI
	MOVQ         b+24(FP), DX
	MOVQ         n+32(FP), CX
	VBROADCASTSS first+40(FP), Y14
	VBROADCASTSS second+44(FP), Y15
	VPCMPEQD     Y13, Y13, Y13
	VPSRLD       $31, Y13, Y13      // ones
	VMOVDQA      Y13, Y12
	VMOVDQA      Y13, Y4
	VMOVDQA      Y13, Y5
	MIX(0, Y0)
	MIX(32, Y1)
	MIX(64, Y2)
	MIX(96, Y3)
	SUBQ         $2, CX
	JZ           done

slot:
	VPADDD Y13, Y12, Y12
	KEEP(128, Y2, Y4)
	KEEP(160, Y3, Y5)
	ADDQ   $64, SI
	ADDQ   $64, DX
	DECQ   CX
	JNZ    slot

done:
	VADDPS  Y2, Y0, Y0
	VADDPS  Y3, Y1, Y1
	VMOVUPS Y0, (DI)
	VMOVUPS Y1, 32(DI)
	VMOVDQU Y4, (BX)
	VMOVDQU Y5, 32(BX)
	VZEROUPPER
	RET
