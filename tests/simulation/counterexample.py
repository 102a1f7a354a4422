"""Finds and stores a counter-example for each safety rule: a run that violates an invariant when the rule is disabled.

The stored file is meant to be read, and `raftkafka sim --plan` can run it:

    # truncate-by-epoch
    #
    # An explanation for learners. It is not generated, and is kept when the rest is regenerated.
    #
    # Breaks: D1 leader completeness: ...
    seed 7                                 how to reproduce the run: see `simulation.script`
    profile ...
    break truncate-by-epoch
    1200 ms +300 kill n2
    # What happened:                       the relevant lines of the trace
    #     1.200000  n2      fault  ...

    python -m tests.simulation.counterexample [RULE ...] [--seeds 200] [--rewrite]

This prints a seed and the violated invariant for each rule. With `--rewrite`, it also shrinks the run and stores it.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from textwrap import wrap

import attrs

from raftkafka.base.data_files import COUNTEREXAMPLES
from raftkafka.base.rule_texts import RULE_TEXTS
from raftkafka.base.rules import Rule, rule_named
from raftkafka.simulation.profiles import DEFAULT, SEARCH, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.script import Script, parse_script
from raftkafka.simulation.settings_paths import changed_settings, with_settings
from raftkafka.simulation.shrink import Budget, Case, Failure, failure_of, shrink
from raftkafka.trace.event_log import EventLog, TraceLine
from raftkafka.trace.phrases import Category

SEEDS = 200
MAX_TRIES = 30
MAX_LINES = 40
AFTERMATH_US = 3_000_000
"""Trace lines are kept for this long after all faults have ended. After that, a failing run only waits for a timeout."""
WIDTH = 120
BREAKS = "# Breaks: "
HAPPENED = "# What happened:"
HEALS = "heals"
RELEVANT_KINDS = (
    Category.FAULT,
    Category.MACHINE,
    Category.ELECTION,
    Category.LEADER,
    Category.ISR,
    Category.LOG,
    Category.BROKER,
    Category.GROUP,
    Category.VIOLATION,
)

PROFILES: dict[str, tuple[Rule, ...]] = {
    "dueling-candidates": (Rule.VOTE_ONCE_PER_EPOCH,),
    "quorum": (
        Rule.PERSIST_VOTE,
        Rule.FSYNC_RAFT_LOG,
        Rule.SYNC_BEFORE_RENAMING,
        Rule.COMPARE_LOGS,
        Rule.PRE_VOTE,
        Rule.LEADER_STICKINESS,
        Rule.CHECK_QUORUM,
        Rule.COMMIT_ONLY_OWN_EPOCH,
        Rule.TRUNCATE_ON_CONFLICT,
        Rule.LEADER_COUNTS_ITSELF,
        Rule.RESPOND_AFTER_COMMIT,
        Rule.CATCH_UP_BEFORE_ACTIVATION,
    ),
    "two-replicas": (
        Rule.ELECT_FROM_ISR,
        Rule.KEEP_REMOVED_IN_ELR,
        Rule.EXCLUDE_UNCLEAN_FROM_ELR,
        Rule.FREEZE_UNDER_MIN_ISR,
        Rule.SYNC_BEFORE_MARKER,
        Rule.CLEAR_SHUTDOWN_MARKER,
        Rule.DETECT_REBOOTS,
        Rule.SCAN_AFTER_CRASH,
    ),
    "empty-log-dirs": (Rule.REQUIRE_BROKER_EPOCH,),
    "failovers": (Rule.RECORD_EPOCH_AT_ELECTION,),
    "plain": (Rule.RESOLVE_ACKS_AS_FOLLOWER,),
    "acknowledgements": (Rule.FAIL_ACKS_ON_LOG_RESTART,),
    "moves": (Rule.CATCH_UP_BEFORE_REMOVING, Rule.BUMP_EPOCH_ON_REMOVAL),
    "lost-voters": (Rule.IDENTIFY_VOTERS_BY_DIRECTORY,),
    "late-batches": (Rule.VERIFY_BEFORE_APPEND,),
    "transactions": (
        Rule.DECIDE_BEFORE_MARKERS,
        Rule.FENCE_OLDER_EPOCH,
        Rule.HOLD_AT_STABLE_OFFSET,
        Rule.REJECT_STALE_END_TXN,
        Rule.OFFSETS_WITH_TRANSACTION,
    ),
    SEARCH: (Rule.REJECT_LATE_MARKERS, Rule.VERIFY_LOGS, Rule.REPORT_OFFLINE_REPLICAS),
    "revoked-acls": (Rule.AUTHORIZE_EVERY_FETCH,),
    "deposed": (Rule.CHECK_PREVIOUS_ENTRY,),
    "catching-up": (Rule.EXPAND_PAST_EPOCH_START,),
    "frozen": (Rule.LATEST_AFTER_CATCH_UP,),
    "late": (
        Rule.REJECT_STALE_PROPOSALS,
        Rule.ONE_PROPOSAL,
    ),
    "compaction": (
        Rule.CLEAN_BELOW_HIGH_WATERMARK,
        Rule.KEEP_TOMBSTONES,
        Rule.KEEP_PRODUCER_BATCHES,
        Rule.SWAP_ATOMICALLY,
    ),
    "nonstandard-batches": (Rule.SET_MAX_TIMESTAMP,),
    "deposed-coordinators": (Rule.SERVE_WITHIN_SESSION,),
    "share-groups": (
        Rule.WRITE_ACKNOWLEDGEMENTS,
        Rule.WRITE_SHARE_START,
        Rule.COUNT_RELEASES,
    ),
    "member-sessions": (
        Rule.WAIT_FOR_REVOCATION,
        Rule.FENCE_STALE_EPOCHS,
        Rule.UNKNOWN_MEMBERS_REJOIN,
    ),
    "group-sessions": (
        Rule.REPLICATE_OFFSET_COMMITS,
        Rule.LOAD_BEFORE_SERVING,
        Rule.FENCE_STALE_GENERATIONS,
        Rule.WAIT_FOR_ALL_MEMBERS,
    ),
}
PROFILE_OF: dict[Rule, str] = dict.fromkeys(Rule, "lagging") | {rule: name for name, rules in PROFILES.items() for rule in rules}
"""The profile that is most likely to reveal a violation when each safety rule is disabled."""


@attrs.frozen(kw_only=True)
class Counterexample:
    """A stored run. `explanation` is the text for learners, without the comment signs."""

    rule: Rule
    explanation: str
    invariant: str
    text: str
    script: Script
    lines: tuple[str, ...] = ()

    @property
    def seed(self) -> int:
        assert self.script.seed is not None
        return self.script.seed

    @property
    def case(self) -> Case:
        """The profile and the fault plan to run."""
        return Case(with_settings(load_profile(self.script.profile or "default"), self.script.settings), self.script.plan)

    def __str__(self) -> str:
        paragraphs = self.explanation.split("\n\n")
        written = "\n#\n".join("\n".join(wrap(each, WIDTH, initial_indent="# ", subsequent_indent="# ")) for each in paragraphs)
        lines = [f"# {self.rule.value}", "#", written, "#", f"{BREAKS}{self.invariant}: {self.text}", str(self.script).rstrip()]
        return "\n".join([*lines, HAPPENED, *(f"# {line}".rstrip() for line in self.lines)]) + "\n"


def path_of(rule: Rule) -> Path:
    """Returns the path of the rule's counter-example."""
    return COUNTEREXAMPLES / f"{rule.value}.txt"


def stored() -> list[Counterexample]:
    """Returns all stored counter-examples, in the order of the rules."""
    return [read(rule) for rule in Rule if path_of(rule).exists()]


def read(rule: Rule) -> Counterexample:
    """Parses the stored counter-example of a rule."""
    text = path_of(rule).read_text(encoding="utf-8")
    head, _, rest = text.partition(BREAKS)
    broken, _, rest = rest.partition("\n")
    invariant, _, what = broken.partition(": ")
    _, _, happened = rest.partition(HAPPENED)
    explanation = "\n".join(line.removeprefix("#").strip() for line in head.splitlines()[1:]).strip()
    return Counterexample(
        rule=rule,
        explanation="\n\n".join(" ".join(paragraph.split()) for paragraph in explanation.split("\n\n")),
        invariant=invariant,
        text=what,
        script=parse_script(text),
        lines=tuple(line.removeprefix("# ") for line in happened.strip("\n").splitlines()),
    )


def failure_without(rule: Rule, case: Case, seed: int) -> Failure | None:
    """Returns the failure of the case with the rule disabled, or None if it passes."""
    return failure_of(seed, case, (rule,))


def failure_with(case: Case, seed: int) -> Failure | None:
    """Returns the failure of the case with all rules enabled, or None. A failure means a bug or an invalid counter-example."""
    return failure_of(seed, case, ())


def search(rule: Rule, seeds: Sequence[int], *, profile_name: str | None = None) -> Iterator[tuple[int, Case, Failure]]:
    """Yields the seeds that violate an invariant with the rule disabled. The caller checks that they pass with it enabled."""
    profile = load_profile(profile_name or PROFILE_OF[rule])
    for seed in seeds:
        try:
            result = run_seed(seed, profile=profile, broken_rules=(rule,))
        except Exception as error:  # a checker cannot handle the resulting state, so try another seed
            print(f"{rule.value}: seed {seed}: {error!r}", file=sys.stderr)
            continue
        if result.violations:
            first = result.violations[0]
            yield (
                seed,
                Case(profile.drawn(seed) if profile.is_search else profile, result.plan),
                Failure(invariant=first.invariant, text=first.text),
            )


def make(rule: Rule, seed: int, case: Case, *, explanation: str) -> Counterexample | None:
    """Shrinks a failing run to a counter-example. Returns None if the shrunk run also fails with the rule enabled."""
    shrunk = shrink(seed, case.profile, case.plan, (rule,), budget=Budget(max_tries=MAX_TRIES))
    small = Case(shrunk.profile, shrunk.plan)
    if failure_with(small, seed) is not None:
        return None
    name = DEFAULT if PROFILE_OF[rule] == SEARCH else PROFILE_OF[rule]  # A stored run must not depend on the search's tables.
    script = Script(
        plan=shrunk.plan,
        seed=seed,
        profile=name,
        broken_rules=(rule.value,),
        settings=changed_settings(load_profile(name), shrunk.profile),
    )
    return Counterexample(
        rule=rule,
        explanation=explanation,
        invariant=shrunk.violation.invariant,
        text=shrunk.violation.text.splitlines()[0],
        script=script,
        lines=tuple(relevant_trace_lines(rule, small, seed)),
    )


def relevant_trace_lines(rule: Rule, case: Case, seed: int) -> list[str]:
    """Returns the last trace lines that show changes in the cluster and the violation."""
    lines: list[TraceLine] = []
    run_seed(seed, profile=case.profile, plan=case.plan, broken_rules=(rule,), watch=lambda world: EventLog(world, lines.append))
    first_fault = next((index for index, line in enumerate(lines) if line.what is Category.FAULT), 0)
    end_us = next((line.at_us + AFTERMATH_US for line in lines if line.what is Category.FAULT and line.text == HEALS), lines[-1].at_us)
    relevant = [
        line for line in lines[first_fault:] if line.what in RELEVANT_KINDS and (line.at_us <= end_us or line.what is Category.VIOLATION)
    ]
    return [str(line).splitlines()[0][: WIDTH + 20] for line in relevant[-MAX_LINES:]]


def main(arguments: Sequence[str]) -> int:
    """Runs the command that the module docstring describes."""
    parser = argparse.ArgumentParser(description="Find a run that violates an invariant when a safety rule is disabled.")
    parser.add_argument("rules", nargs="*", type=rule_named, metavar="RULE", default=None)
    parser.add_argument("--seeds", type=int, default=SEEDS)
    parser.add_argument("--rewrite", action="store_true", help="shrink the counter-examples and store them")
    options = parser.parse_args(arguments)
    missing = 0
    for rule in options.rules or list(Rule):
        began = time.process_time()
        found = find(rule, options.seeds, rewrite=options.rewrite)
        missing += found is None
        print(f"{rule.value:<40} {found or 'not caught'} ({time.process_time() - began:.0f} s)", flush=True)
    return 1 if missing else 0


def find(rule: Rule, seeds: int, *, rewrite: bool = False) -> str | None:
    """Finds the first seed that fails with the rule disabled and passes with it enabled. Returns a summary, or None if there is no such
    seed.
    """
    for seed, case, failure in search(rule, range(seeds)):
        if failure_with(case, seed) is not None:
            continue
        summary = f"seed {seed}: {failure.invariant}: {failure.text.splitlines()[0][:100]}"
        if not rewrite:
            return summary
        before = read(rule).explanation if path_of(rule).exists() else RULE_TEXTS[rule].hazard
        example = make(rule, seed, case, explanation=before)
        if example is not None:
            path_of(rule).write_text(str(example), encoding="utf-8")
            return f"{summary}; stored with {len(example.script.plan.faults)} faults"
    return None


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
