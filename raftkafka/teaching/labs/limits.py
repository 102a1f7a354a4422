"""Chooses the default limits on the time and the memory of the processes that grade files."""

from __future__ import annotations

BASE_TIME_LIMIT_S = 100
"""With a second for each of the 20 random runs, a lab or a stage gets over ten times the 10 s of CPU time that it may need."""
MEMORY_LIMIT_MB = 1024
MIN_MEMORY_LIMIT_MB = 100
OVERSHOOT_MB = 64
"""A process may exceed its memory limit by this much before it is noticed. On Linux, the kernel gives it no more."""
RESERVED_MB = 192
"""The part of a container's memory that is left for the command itself, and for whatever has started it."""


def default_time_limit_s(*, seeds: int, stage_count: int) -> int:
    """Returns the CPU time for one file."""
    return (BASE_TIME_LIMIT_S + seeds) * stage_count


def default_memory_limit_mb(*, container_mb: int | None, jobs: int = 1) -> int:
    """Returns a limit that `jobs` processes can all reach without the kernel killing anything in the container."""
    if container_mb is None:
        return MEMORY_LIMIT_MB
    share_mb = (container_mb - RESERVED_MB) // jobs - OVERSHOOT_MB
    return max(MIN_MEMORY_LIMIT_MB, min(MEMORY_LIMIT_MB, share_mb))


def default_jobs(*, container_mb: int | None, memory_limit_mb: int, cpu_count: int) -> int:
    """Returns how many files to grade at once: one for each CPU, as far as the container's memory allows."""
    if container_mb is None:
        return cpu_count
    return max(1, min(cpu_count, (container_mb - RESERVED_MB) // (memory_limit_mb + OVERSHOOT_MB)))
