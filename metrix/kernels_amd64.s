#include "textflag.h"

// MULADD is SUM += A B, rounded as the compiler rounds it in the portable loops: twice, but once with GOAMD64=v3 or above.
#ifdef GOAMD64_v4
#define GOAMD64_v3
#endif
#ifdef GOAMD64_v3
#define MULADDPS(A, B, TEMP, SUM) VFMADD231PS A, B, SUM
#define MULADDPD(A, B, TEMP, SUM) VFMADD231PD A, B, SUM
#else
#define MULADDPS(A, B, TEMP, SUM) VMULPS A, B, TEMP; VADDPS TEMP, SUM, SUM
#define MULADDPD(A, B, TEMP, SUM) VMULPD A, B, TEMP; VADDPD TEMP, SUM, SUM
#endif

// ROW adds one element of a row of a, times a row of the panel, to 16 sums.
#define ROW(A, LO, HI) \
	VBROADCASTSS (A)(AX*4), Y14 \
	MULADDPS(Y12, Y14, Y15, LO) \
	MULADDPS(Y13, Y14, Y14, HI)

// STEP adds the products with the row of the panel whose halves are at LO and HI.
#define STEP(LO, HI) \
	VMOVUPS LO(DX), Y12 \
	VMOVUPS HI(DX), Y13 \
	ROW(R8, Y0, Y1)     \
	ROW(R9, Y2, Y3)     \
	ROW(R10, Y4, Y5)    \
	ROW(R11, Y6, Y7)    \
	ROW(R12, Y8, Y9)    \
	ROW(R13, Y10, Y11)  \
	ADDQ    SI, AX

// STORE adds 16 sums to the row of dst at AX, sets them to 0, and moves to the next row.
#define STORE(LO, HI) \
	VADDPS  (AX), LO, LO   \
	VADDPS  32(AX), HI, HI \
	VMOVUPS LO, (AX)       \
	VMOVUPS HI, 32(AX)     \
	VXORPS  LO, LO, LO     \
	VXORPS  HI, HI, HI     \
	LEAQ    (AX)(CX*4), AX

// func tileAVX2(dst *float32, stride int, a *[6][]float32, step int, panels *float32, inner, count int)
TEXT ·tileAVX2(SB), NOSPLIT, $0-56
	MOVQ dst+0(FP), DI
	MOVQ a+16(FP), AX
	MOVQ step+24(FP), SI
	MOVQ panels+32(FP), DX
	MOVQ count+48(FP), BX
	MOVQ (AX), R8
	MOVQ 24(AX), R9
	MOVQ 48(AX), R10
	MOVQ 72(AX), R11
	MOVQ 96(AX), R12
	MOVQ 120(AX), R13
	VZEROALL

panel:
	XORQ AX, AX
	MOVQ inner+40(FP), CX
	TESTQ $3, CX
	JZ    four

one:
	STEP(0, 32)
	ADDQ  $64, DX
	DECQ  CX
	JZ    store
	TESTQ $3, CX
	JNZ   one
	PCALIGN $32

four:
	STEP(0, 32)
	STEP(64, 96)
	STEP(128, 160)
	STEP(192, 224)
	ADDQ $256, DX
	SUBQ $4, CX
	JNZ  four

store:
	MOVQ DI, AX
	MOVQ stride+8(FP), CX
	STORE(Y0, Y1)
	STORE(Y2, Y3)
	STORE(Y4, Y5)
	STORE(Y6, Y7)
	STORE(Y8, Y9)
	STORE(Y10, Y11)
	ADDQ $64, DI
	DECQ BX
	JNZ  panel
	VZEROUPPER
	RET

// func spreadAVX2(dst *float32, stride int, src, next *float32, n int)
TEXT ·spreadAVX2(SB), NOSPLIT, $0-40
	MOVQ dst+0(FP), DI
	MOVQ stride+8(FP), BX
	MOVQ src+16(FP), SI
	MOVQ next+24(FP), DX
	MOVQ n+32(FP), CX
	XORQ AX, AX

next:
	PREFETCHT0 (DX)(AX*4)
	VMOVUPS    (SI)(AX*4), Y0
	VMOVUPS    32(SI)(AX*4), Y1
	VMOVUPS    Y0, (DI)
	VMOVUPS    Y1, 32(DI)
	LEAQ       (DI)(BX*4), DI
	ADDQ       $16, AX
	CMPQ       AX, CX
	JLT        next
	VZEROUPPER
	RET

// func addAVX2(dst, src *float32, n int)
TEXT ·addAVX2(SB), NOSPLIT, $0-24
	MOVQ dst+0(FP), DI
	MOVQ src+8(FP), SI
	MOVQ n+16(FP), CX
	XORQ AX, AX

next:
	VMOVUPS (DI)(AX*4), Y0
	VADDPS  (SI)(AX*4), Y0, Y0
	VMOVUPS Y0, (DI)(AX*4)
	ADDQ    $8, AX
	CMPQ    AX, CX
	JLT     next
	VZEROUPPER
	RET

// func scaleAVX2(dst, x *float32, n int, scale float64)
TEXT ·scaleAVX2(SB), NOSPLIT, $0-32
	MOVQ         dst+0(FP), DI
	MOVQ         x+8(FP), SI
	MOVQ         n+16(FP), CX
	VBROADCASTSD scale+24(FP), Y1
	XORQ         AX, AX

next:
	VCVTPS2PD  (SI)(AX*4), Y0
	VMULPD     Y1, Y0, Y0
	VCVTPD2PSY Y0, X0
	VMOVUPS    X0, (DI)(AX*4)
	ADDQ       $4, AX
	CMPQ       AX, CX
	JLT        next
	VZEROUPPER
	RET

// func tangentAVX2(dst, dy, x *float32, n int, scale, radial float64)
TEXT ·tangentAVX2(SB), NOSPLIT, $0-48
	MOVQ         dst+0(FP), DI
	MOVQ         dy+8(FP), DX
	MOVQ         x+16(FP), SI
	MOVQ         n+24(FP), CX
	VBROADCASTSD scale+32(FP), Y2
	VBROADCASTSD radial+40(FP), Y3
	XORQ         AX, AX

next:
	VCVTPS2PD  (SI)(AX*4), Y0
	VCVTPS2PD  (DX)(AX*4), Y1
	VMULPD     Y2, Y0, Y0
	VMULPD     Y3, Y0, Y0
	VSUBPD     Y0, Y1, Y1
	VMULPD     Y2, Y1, Y1
	VCVTPD2PSY Y1, X1
	VADDPS     (DI)(AX*4), X1, X1
	VMOVUPS    X1, (DI)(AX*4)
	ADDQ       $4, AX
	CMPQ       AX, CX
	JLT        next
	VZEROUPPER
	RET

// func logitsAVX2(dst, s *float64, n int, top, t, level float64)
TEXT ·logitsAVX2(SB), NOSPLIT, $0-48
	MOVQ         dst+0(FP), DI
	MOVQ         s+8(FP), SI
	MOVQ         n+16(FP), CX
	VBROADCASTSD top+24(FP), Y1
	VBROADCASTSD t+32(FP), Y2
	VBROADCASTSD level+40(FP), Y3
	XORQ         AX, AX

next:
	VMOVUPD (SI)(AX*8), Y0
	VSUBPD  Y1, Y0, Y0
	VDIVPD  Y2, Y0, Y0
	VSUBPD  Y3, Y0, Y0
	VMOVUPD Y0, (DI)(AX*8)
	ADDQ    $4, AX
	CMPQ    AX, CX
	JLT     next
	VZEROUPPER
	RET

// COLUMNS loads four columns of four rows, and leaves one column in each of C0 to C3.
#define COLUMNS(R0, R1, R2, R3, C0, C1, C2, C3) \
	VMOVUPS   (R0)(AX*4), C0     \
	VMOVUPS   (R2)(AX*4), C2     \
	VUNPCKLPS (R1)(AX*4), C0, X8 \
	VUNPCKHPS (R1)(AX*4), C0, X9 \
	VUNPCKLPS (R3)(AX*4), C2, C1 \
	VUNPCKHPS (R3)(AX*4), C2, C3 \
	VUNPCKLPD C1, X8, C0         \
	VUNPCKHPD C1, X8, C1         \
	VUNPCKLPD C3, X9, C2         \
	VUNPCKHPD C3, X9, C3

// RADIAL adds the products of one column to the sums.
#define RADIAL(X, DY) \
	VCVTPS2PD X, Y8       \
	VCVTPS2PD DY, Y9      \
	VMULPD    Y11, Y8, Y8 \
	MULADDPD(Y9, Y8, Y8, Y10)

// func radialsAVX2(sums *[4]float64, x, dy *quad, scale *[4]float64, n int)
TEXT ·radialsAVX2(SB), NOSPLIT, $0-40
	MOVQ    x+8(FP), AX
	MOVQ    (AX), R8
	MOVQ    24(AX), R9
	MOVQ    48(AX), R10
	MOVQ    72(AX), R11
	MOVQ    dy+16(FP), AX
	MOVQ    (AX), R12
	MOVQ    24(AX), R13
	MOVQ    48(AX), SI
	MOVQ    72(AX), DI
	MOVQ    scale+24(FP), AX
	VMOVUPD (AX), Y11
	MOVQ    n+32(FP), CX
	VXORPD  Y10, Y10, Y10
	XORQ    AX, AX
	LEAQ    (R11)(CX*4), BX

next:
	PREFETCHT0 (BX) // the four rows behind these, which mostly come next
	ADDQ       $64, BX
	COLUMNS(R8, R9, R10, R11, X0, X1, X2, X3)
	COLUMNS(R12, R13, SI, DI, X4, X5, X6, X7)
	RADIAL(X0, X4)
	RADIAL(X1, X5)
	RADIAL(X2, X6)
	RADIAL(X3, X7)
	ADDQ $4, AX
	CMPQ AX, CX
	JLT  next

	MOVQ    sums+0(FP), AX
	VMOVUPD Y10, (AX)
	VZEROUPPER
	RET
