#include "textflag.h"

// The exponential by Shibata's method ("Efficient evaluation methods of elementary functions suitable for SIMD computation",
// 2010), rounded like math.Exp on processors with FMA. With x = n log 2 + r, a Taylor series gives e^(r/16) - 1, four
// steps of y <- y (y + 2) make that e^r - 1, and n goes into the exponent.

DATA constants<>+0(SB)/8, $0x7fffffffffffffff  // all but the sign
DATA constants<>+8(SB)/8, $700.0               // largest magnitude of x
DATA constants<>+16(SB)/8, $0x3ff71547652b82fe // 1 / log 2
DATA constants<>+24(SB)/8, $0x3fe62e42fefa3000 // log 2, the leading bits
DATA constants<>+32(SB)/8, $0x3d53de6af278ece6 // and the rest
DATA constants<>+40(SB)/8, $0.0625
DATA constants<>+48(SB)/8, $0x3efa01a01a01a01a // 1 / 8!
DATA constants<>+56(SB)/8, $0x3f2a01a01a01a01a
DATA constants<>+64(SB)/8, $0x3f56c16c16c16c17
DATA constants<>+72(SB)/8, $0x3f81111111111111
DATA constants<>+80(SB)/8, $0x3fa5555555555555
DATA constants<>+88(SB)/8, $0x3fc5555555555555 // 1 / 3!
DATA constants<>+96(SB)/8, $0.5
DATA constants<>+104(SB)/8, $1.0
DATA constants<>+112(SB)/8, $2.0
GLOBL constants<>(SB), RODATA|NOPTR, $120

// Two vectors are computed side by side, in Y0 and Y1, because each is a chain of dependent instructions.

#define CONSTANT(AT) VBROADCASTSD constants<>+AT(SB), Y8

// REDUCE subtracts n times a constant.
#define REDUCE(AT) \
	CONSTANT(AT)            \
	VFNMADD231PD Y8, Y2, Y0 \
	VFNMADD231PD Y8, Y3, Y1

// TERM is a step of Horner's scheme.
#define TERM(AT) \
	CONSTANT(AT)           \
	VFMADD213PD Y8, Y0, Y2 \
	VFMADD213PD Y8, Y1, Y3

// DOUBLE multiplies by Y2 and Y3, and leaves the products plus 2 there.
#define DOUBLE \
	VMULPD Y2, Y0, Y0  \
	VMULPD Y3, Y1, Y1  \
	VADDPD Y12, Y0, Y2 \
	VADDPD Y12, Y1, Y3

// func expAVX2(x *float64, n int) (done int)
TEXT ·expAVX2(SB), NOSPLIT, $0-24
	MOVQ         x+0(FP), DI
	MOVQ         n+8(FP), CX
	VBROADCASTSD constants<>+0(SB), Y9
	VBROADCASTSD constants<>+8(SB), Y10
	VBROADCASTSD constants<>+104(SB), Y11
	VBROADCASTSD constants<>+112(SB), Y12
	XORQ         AX, AX

next:
	VMOVUPD (DI)(AX*8), Y0
	VMOVUPD 32(DI)(AX*8), Y1
	VANDPD  Y9, Y0, Y2
	VANDPD  Y9, Y1, Y3
	VCMPPD  $6, Y10, Y2, Y2 // greater, or not a number
	VCMPPD  $6, Y10, Y3, Y3
	VORPD   Y2, Y3, Y2
	VTESTPD Y2, Y2
	JNZ     end

	CONSTANT(16)
	VMULPD     Y8, Y0, Y2
	VMULPD     Y8, Y1, Y3
	VCVTPD2DQY Y2, X4
	VCVTPD2DQY Y3, X5
	VCVTDQ2PD  X4, Y2
	VCVTDQ2PD  X5, Y3
	REDUCE(24)
	REDUCE(32)
	CONSTANT(40)
	VMULPD       Y8, Y0, Y0
	VMULPD       Y8, Y1, Y1
	VBROADCASTSD constants<>+48(SB), Y2
	VMOVAPD      Y2, Y3
	TERM(56)
	TERM(64)
	TERM(72)
	TERM(80)
	TERM(88)
	TERM(96)
	TERM(104)
	DOUBLE
	DOUBLE
	DOUBLE
	DOUBLE
	VFMADD213PD Y11, Y2, Y0
	VFMADD213PD Y11, Y3, Y1
	VPMOVSXDQ   X4, Y4
	VPMOVSXDQ   X5, Y5
	VPSLLQ      $52, Y4, Y4
	VPSLLQ      $52, Y5, Y5
	VPADDQ      Y4, Y0, Y0
	VPADDQ      Y5, Y1, Y1
	VMOVUPD     Y0, (DI)(AX*8)
	VMOVUPD     Y1, 32(DI)(AX*8)
	ADDQ        $8, AX
	CMPQ        AX, CX
	JLT         next

end:
	MOVQ AX, done+16(FP)
	VZEROUPPER
	RET
