"""The first process of a pod's sandbox, as a static executable. It behaves like the ``pause`` program of Kubernetes.

It reaps orphans by ignoring SIGCHLD, and exits on SIGINT or SIGTERM. Nodes have neither a compiler nor a registry, so
it is written as machine code. A shell would need a second process, which pods with a shared PID namespace would see.
"""

from __future__ import annotations

import struct

X86_64 = (
    # Ignore SIGCHLD, with rt_sigaction.
    "6a00",  # push 0
    "6a00",  # push 0
    "6a00",  # push 0
    "6a01",  # push 1
    "4889e6",  # mov rsi, rsp
    "bf11000000",  # mov edi, 17
    "31d2",  # xor edx, edx
    "41ba08000000",  # mov r10d, 8
    "b80d000000",  # mov eax, 13
    "0f05",  # syscall
    # Block SIGINT and SIGTERM, with rt_sigprocmask.
    "6802400000",  # push 0x4002
    "4889e6",  # mov rsi, rsp
    "31ff",  # xor edi, edi
    "b80e000000",  # mov eax, 14
    "0f05",  # syscall
    # Wait for one of them, with rt_sigtimedwait. Repeat the call if it is interrupted.
    "4889e7",  # mov rdi, rsp
    "31f6",  # xor esi, esi
    "b880000000",  # wait: mov eax, 128
    "0f05",  # syscall
    "85c0",  # test eax, eax
    "78f5",  # js wait
    # Exit with status 0.
    "31ff",  # xor edi, edi
    "b83c000000",  # mov eax, 60
    "0f05",  # syscall
)
AARCH64 = (
    # Ignore SIGCHLD, with rt_sigaction.
    "200080d2",  # mov x0, #1
    "ff7fbfa9",  # stp xzr, xzr, [sp, #-16]!
    "e07fbfa9",  # stp x0, xzr, [sp, #-16]!
    "e1030091",  # mov x1, sp
    "200280d2",  # mov x0, #17
    "020080d2",  # mov x2, #0
    "030180d2",  # mov x3, #8
    "c81080d2",  # mov x8, #134
    "010000d4",  # svc #0
    # Block SIGINT and SIGTERM, with rt_sigprocmask.
    "400088d2",  # mov x0, #0x4002
    "e00300f9",  # str x0, [sp]
    "000080d2",  # mov x0, #0
    "e81080d2",  # mov x8, #135
    "010000d4",  # svc #0
    # Wait for one of them, with rt_sigtimedwait. Repeat the call if it is interrupted.
    "010080d2",  # mov x1, #0
    "281180d2",  # mov x8, #137
    "e0030091",  # wait: mov x0, sp
    "010000d4",  # svc #0
    "c0ffffb7",  # tbnz x0, #63, wait
    # Exit with status 0.
    "000080d2",  # mov x0, #0
    "a80b80d2",  # mov x8, #93
    "010000d4",  # svc #0
)
MACHINES = {"amd64": (62, X86_64), "arm64": (183, AARCH64)}
"""The ELF machine number and the code, by architecture."""
ADDRESS = 0x400000
ALIGNMENT = 0x10000
FILE_HEADER = struct.Struct("<16sHHIQQQIHHHHHH")
PROGRAM_HEADER = struct.Struct("<IIQQQQQQ")
IDENTIFICATION = b"\x7fELF\x02\x01\x01"
"""64 bits, little-endian, version 1."""
ET_EXEC = 2
EV_CURRENT = 1
PT_LOAD = 1
READ_AND_EXECUTE = 5


def build_executable(architecture: str) -> bytes:
    """Return an ELF file with one segment, as elf(5) describes it."""
    machine, instructions = MACHINES[architecture]
    code = bytes.fromhex("".join(instructions))
    code_offset = FILE_HEADER.size + PROGRAM_HEADER.size
    size = code_offset + len(code)
    file_header = FILE_HEADER.pack(
        IDENTIFICATION,
        ET_EXEC,
        machine,
        EV_CURRENT,
        ADDRESS + code_offset,  # e_entry
        FILE_HEADER.size,  # e_phoff
        0,  # e_shoff
        0,  # e_flags
        FILE_HEADER.size,  # e_ehsize
        PROGRAM_HEADER.size,  # e_phentsize
        1,  # e_phnum
        0,  # e_shentsize
        0,  # e_shnum
        0,  # e_shstrndx
    )
    program_header = PROGRAM_HEADER.pack(PT_LOAD, READ_AND_EXECUTE, 0, ADDRESS, ADDRESS, size, size, ALIGNMENT)
    return file_header + program_header + code
