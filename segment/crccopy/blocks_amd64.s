#include "textflag.h"

// This is the folding loop of "Fast CRC Computation for Generic Polynomials Using PCLMULQDQ Instruction" (Intel, 2009),
// as in hash/crc32, for two polynomials at once. A remainder has four lanes of 16 bytes:
//
//	X0 to X3  remainder for Castagnoli    X8  its constants
//	X4 to X7  remainder for IEEE          X9  its constants
//	X10       the current 16 bytes        X11 scratch

// The constants are x^(512+32) and x^(512-32) modulo the polynomial, bit-reflected and shifted left by one.
DATA castagnoliFold<>+0(SB)/8, $0x740eef02
DATA castagnoliFold<>+8(SB)/8, $0x9e4addf8
GLOBL castagnoliFold<>(SB), RODATA, $16

DATA ieeeFold<>+0(SB)/8, $0x154442bd4
DATA ieeeFold<>+8(SB)/8, $0x1c6e41596
GLOBL ieeeFold<>(SB), RODATA, $16

// FIRST copies 16 bytes of the first block, and starts a lane of each remainder with them.
#define FIRST(at, a, b) \
	MOVOU at(SI), a; \
	MOVOU a, at(DI); \
	MOVO  a, b

// FOLD moves a lane forward by one block, and adds the current bytes.
#define FOLD(lane, constants) \
	MOVO      lane, X11; \
	PCLMULQDQ $0x00, constants, lane; \
	PCLMULQDQ $0x11, constants, X11; \
	PXOR      X10, lane; \
	PXOR      X11, lane

// NEXT copies 16 bytes of a later block, and folds them into a lane of each remainder.
#define NEXT(at, a, b) \
	MOVOU at(SI), X10; \
	MOVOU X10, at(DI); \
	FOLD(a, X8); \
	FOLD(b, X9)

// func copyAndFold(dst, src *byte, n int, castagnoli, ieee uint32, remainders *[2][blockBytes]byte)
TEXT ·copyAndFold(SB), NOSPLIT, $0-40
	MOVQ  dst+0(FP), DI
	MOVQ  src+8(FP), SI
	MOVQ  n+16(FP), CX
	MOVOU castagnoliFold<>(SB), X8
	MOVOU ieeeFold<>(SB), X9

	FIRST(0, X0, X4)
	FIRST(16, X1, X5)
	FIRST(32, X2, X6)
	FIRST(48, X3, X7)
	MOVL castagnoli+24(FP), AX
	MOVQ AX, X10
	PXOR X10, X0
	MOVL ieee+28(FP), AX
	MOVQ AX, X10
	PXOR X10, X4

loop:
	SUBQ $64, CX
	JZ   done
	ADDQ $64, SI
	ADDQ $64, DI

	// The processor's own prefetcher stops at the end of each page. A prefetch beyond the memory does not fault.
	PREFETCHT0 1024(SI)
	PREFETCHT0 1024(DI)
	NEXT(0, X0, X4)
	NEXT(16, X1, X5)
	NEXT(32, X2, X6)
	NEXT(48, X3, X7)
	JMP loop

done:
	MOVQ  remainders+32(FP), AX
	MOVOU X0, 0(AX)
	MOVOU X1, 16(AX)
	MOVOU X2, 32(AX)
	MOVOU X3, 48(AX)
	MOVOU X4, 64(AX)
	MOVOU X5, 80(AX)
	MOVOU X6, 96(AX)
	MOVOU X7, 112(AX)
	RET
