"""The control block of the library that injects disk faults (chaos/preload/shim.c)."""

import ctypes

CLASSES_COUNT = 3


class Control(ctypes.Structure):
    """struct shim_control of shim.h."""

    _fields_ = [
        (name, ctypes.c_uint64) for name in ("armed", "fault_class", "fault_call", "fault", "error", "lies", "is_held")
    ] + [
        ("only_thread", ctypes.c_char * 16),
        ("sync_delay_us", ctypes.c_uint64),
        ("bytes_per_us", ctypes.c_uint64),
        ("is_hung", ctypes.c_uint64),
        ("is_real", ctypes.c_uint64),
        ("is_limited", ctypes.c_uint64),
        ("free_bytes", ctypes.c_uint64),
        ("is_inside", ctypes.c_uint64),
        ("journal_size", ctypes.c_uint64),
        ("calls", ctypes.c_uint64 * CLASSES_COUNT),
        ("injected", ctypes.c_uint64),
        ("injected_at", ctypes.c_uint64),
        ("injected_words", ctypes.c_char * 512),
        ("injected_thread", ctypes.c_char * 16),
    ]
