"""Only `storage/removal.py` takes records out of a log, so that no new code can destroy them without naming a reason."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "raftkafka"
DESTRUCTIVE_METHODS = {"delete", "rename", "truncate", "truncate_at_position"}
OTHER_FILES = {
    "storage/bounds_file.py:__init__": "log-bounds",
    "storage/cleaner/round.py:synced": "the files that a compaction has renamed for deletion",
    "storage/cleaner/swap.py:finish_swaps": "the files that a compaction has renamed for deletion, and its unfinished copies",
    "storage/cleaner/swap.py:_rename_to_final": "a complete copy, which gets its name",
    "storage/damage/state.py:_store": "accepted-loss and restored-segments",
    "storage/directories/moves.py:discard": "an unfinished copy",
    "storage/directories/relocation.py:restarting_moves": "an unfinished copy whose source is verified",
    "storage/directories/replacement.py:replace_log": "a complete copy, which gets its name",
    "storage/index.py:_truncate": "indexes",
    "storage/lifecycle/loading.py:finding_logs": "directories that were renamed for deletion, or have no records",
    "storage/recovery/incarnations.py:_write": "the list of incarnation ids",
    "storage/lifecycle/removal.py:set_aside": "a stray log, which is only renamed",
    "storage/lifecycle/removal.py:tick": "files that were renamed for deletion",
    "storage/lifecycle/verification.py:begin_recording": "an outdated log-bounds",
    "storage/lifecycle/verification.py:_stop_recording": "log-bounds",
    "storage/partition_log.py:_forget_compacted_keys": "compacted-keys-offset",
    "storage/recovery/checkpoint.py:remove": "the recovery checkpoint",
    "storage/recovery/log_recovery.py:find_files": "files that were renamed for deletion, and unfinished copies",
    "storage/recovery/log_recovery.py:delete_orphans": "indexes without a segment",
    "storage/segment.py:truncate_at_position": "the implementation of `removal.truncate_file`",
    "storage/segment.py:truncate_to": "the implementation of `removal.truncate_segment`",
}
"""The functions that delete, rename or truncate something other than the records of a log."""
MODULES_WITHOUT_RECORDS = {"storage/removal.py", "storage/producer_snapshots.py", "storage/recovery/running_marker.py"}


def changes_a_file(call: ast.AST) -> bool:
    if not isinstance(call, ast.Call) or not isinstance(call.func, ast.Attribute):
        return False
    receiver, method = ast.unparse(call.func.value), call.func.attr
    if method == "truncate_to":
        return receiver.endswith(("segment", "active"))
    return method in DESTRUCTIVE_METHODS and (method.startswith("truncate") or receiver.endswith("disk"))


@pytest.mark.slow
def test_no_other_module_removes_the_records_of_a_log() -> None:
    found = set()
    for package in ("storage", "replication", "broker"):
        for path in (PACKAGE / package).rglob("*.py"):
            module = path.relative_to(PACKAGE).as_posix()
            functions = [node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.FunctionDef)]
            if module not in MODULES_WITHOUT_RECORDS:
                found |= {f"{module}:{function.name}" for function in functions if any(map(changes_a_file, ast.walk(function)))}
    assert found == OTHER_FILES.keys()
