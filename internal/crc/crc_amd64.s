#include "go_asm.h"
#include "textflag.h"

// FOLD moves a lane forward by the factors in X4, and adds the lane that lies there.
#define FOLD(lane, next) \
	MOVOU     next, X6        \
	MOVO      lane, X5        \
	PCLMULQDQ $0x00, X4, X5   \
	PCLMULQDQ $0x11, X4, lane \
	PXOR      X6, X5          \
	PXOR      X5, lane

// REDUCE replaces the low half of X0 by its remainder, given Barrett's factors in X4.
#define REDUCE \
	PCLMULQDQ $0x00, X4, X0 \
	PCLMULQDQ $0x10, X4, X0 \
	PSRLO     $8, X0

// func fold(data []byte, f *factors) uint32
TEXT ·fold(SB), NOSPLIT, $0-36
	MOVQ  data_base+0(FP), SI
	MOVQ  data_len+8(FP), CX
	MOVQ  f+24(FP), DX
	MOVOU (SI), X0
	MOVOU 16(SI), X1
	MOVOU 32(SI), X2
	MOVOU 48(SI), X3
	MOVL  $0xffffffff, AX // the initial value
	MOVL  AX, X4
	PXOR  X4, X0
	MOVOU factors_block(DX), X4

blocks:
	ADDQ $const_blockBytes, SI
	SUBQ $const_blockBytes, CX
	CMPQ CX, $const_blockBytes
	JB   merge
	FOLD(X0, (SI))
	FOLD(X1, 16(SI))
	FOLD(X2, 32(SI))
	FOLD(X3, 48(SI))
	JMP  blocks

merge:
	MOVOU factors_lane(DX), X4
	FOLD(X0, X1)
	FOLD(X0, X2)
	FOLD(X0, X3)

lanes:
	SUBQ $const_laneBytes, CX
	JB   reduce
	FOLD(X0, (SI))
	ADDQ $const_laneBytes, SI
	JMP  lanes

reduce:
	MOVOU factors_barrett(DX), X4
	MOVO  X0, X1
	PSRLO $8, X1
	REDUCE
	PXOR  X1, X0
	REDUCE
	MOVL  X0, AX
	NOTL  AX
	MOVL  AX, ret+32(FP)
	RET

// func cpuid() (version, features uint32)
TEXT ·cpuid(SB), NOSPLIT, $0-8
	MOVL $1, AX
	CPUID
	MOVL AX, version+0(FP)
	MOVL CX, features+4(FP)
	RET
