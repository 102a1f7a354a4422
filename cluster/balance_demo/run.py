"""`make balance-demo`: three brokers, 24 partitions that are all led by broker 1, and a skewed load that shifts halfway through.

The demo starts its own cluster on free ports in a temporary directory, with the default balancer config. It measures the load from the
client side (`sampler`).
"""

from __future__ import annotations

import tempfile
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster import systems
from raftkafka.cluster.balance_demo.picture import picture
from raftkafka.cluster.balance_demo.reasons import Reasons
from raftkafka.cluster.balance_demo.sampler import SAMPLE_S, LoadSampler, Sample, balanced_after_s, peak_to_mean
from raftkafka.cluster.bench import measures
from raftkafka.cluster.workload import Workload

TOPIC = "orders"
PARTITIONS = 24
BROKERS = (1, 2, 3)
BYTES_PER_SECOND = 4e6
RECORD_BYTES = 4096
LIMIT = 1.3
"""The cluster counts as balanced when no broker's load exceeds this multiple of the mean."""
_MEAN_WIDTH = 10


def create_topic_with_one_leader(
    bootstrap: str, *, topic: str = TOPIC, partitions: int = PARTITIONS, replicas: Sequence[int] = BROKERS
) -> None:
    """Creates a topic whose partitions all have the first broker as their leader and preferred leader."""
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
    config = {"min.insync.replicas": str(len(replicas) // 2 + 1)}
    wanted = NewTopic(topic, partitions, replica_assignment=[list(replicas) for _ in range(partitions)], config=config)
    admin.create_topics([wanted])[topic].result(30)


def zipf(count: int) -> list[float]:
    """Returns fractions that sum to 1 and fall as 1/rank. With 24 partitions, the first gets 26% and the last 1%."""
    whole = sum(1 / rank for rank in range(1, count + 1))
    return [1 / rank / whole for rank in range(1, count + 1)]


def start_skewed_load(bootstrap: str, topic: str, *, partitions: int = PARTITIONS, bytes_per_second: float = BYTES_PER_SECOND) -> Workload:
    """Starts a load whose rates follow `zipf`."""
    rates = [share * bytes_per_second / RECORD_BYTES for share in zipf(partitions)]
    return Workload({"bootstrap.servers": bootstrap}, topic, rates, record_bytes=RECORD_BYTES, producer={"linger.ms": 50})


def shifted(shares: Sequence[float], leaders: Mapping[int, int]) -> list[float]:
    """Returns the worst-case permutation of the shares: the largest go to the partitions of the broker with the most leaderships."""
    counts = Counter(leaders.values())
    unlucky = max(sorted(counts), key=lambda broker: counts[broker])
    order = sorted(leaders, key=lambda partition: (leaders[partition] != unlucky, partition))
    by_size = sorted(shares, reverse=True)
    return [by_size[order.index(partition)] for partition in range(len(shares))]


def demonstrate(*, seconds: float, picture_path: Path | None) -> int:
    """Runs the demo, shifting the load at half time. Returns 1 if the clients saw a problem or a phase ended unbalanced, and
    otherwise 0.
    """
    with tempfile.TemporaryDirectory(prefix="raftkafka-balance-") as scratch:
        system = systems.raftkafka(Path(scratch) / "cluster", len(BROKERS))
        try:
            measures.start_and_wait(system)
            return _show(system.bootstrap, seconds=seconds, picture_path=picture_path)
        finally:
            system.close()


def _show(bootstrap: str, *, seconds: float, picture_path: Path | None) -> int:
    create_topic_with_one_leader(bootstrap)
    first = 100 * zipf(PARTITIONS)[0]
    print(f"{len(BROKERS)} brokers, topic {TOPIC} with {PARTITIONS} partitions; broker 1 leads them all.")
    print(f"{BYTES_PER_SECOND / 1e6:.0f} MB/s, read by one consumer; {first:.0f} % for partition 0, and less for each further one.")
    print(f"Each bar is one broker's network traffic in MB/s; | is {LIMIT} times the mean.\n")
    load = start_skewed_load(bootstrap, TOPIC)
    sampler, reasons = LoadSampler(bootstrap, TOPIC, load), Reasons(bootstrap)
    try:
        _watch(sampler, reasons, until_s=seconds / 2)
        shift_s = sampler.now_s
        load.rates = shifted(load.rates, sampler.leaders)
        print("\nThe load shifts: the partitions of the broker that leads the most are the busiest now.\n")
        _watch(sampler, reasons, until_s=seconds)
        sampler.stop()
        problems = [*load.verdict(), *load.errors]
    finally:
        sampler.stop()
        load.stop()
    if picture_path is not None:
        title = f"{PARTITIONS} partitions led by one broker, with a shifting load"
        write_atomically(
            picture_path, picture(sampler.samples, title=title, events=[(0.0, "all on broker 1"), (shift_s, "the load shifts")])
        )
        print(f"\nWrote the chart to {picture_path}.")
    return _conclude(load, sampler, shift_s, problems)


def _watch(sampler: LoadSampler, reasons: Reasons, *, until_s: float) -> None:
    """Prints a line for each second and for each leadership move."""
    shown = len(sampler.samples)
    while sampler.now_s < until_s:
        time.sleep(0.05)
        if len(sampler.samples) >= shown + round(1 / SAMPLE_S):
            print(_line(sampler.samples[shown:]), flush=True)
            shown = len(sampler.samples)
            for reason in reasons.new_ones():
                print(f"         {reason}", flush=True)


def _line(samples: list[Sample]) -> str:
    """Formats each broker's load as a bar, followed by the ratio of the highest load to the mean."""
    brokers = sorted(samples[-1].loads)
    loads = {broker: sum(sample.loads[broker] for sample in samples) / len(samples) for broker in brokers}
    mean = sum(loads.values()) / len(loads) or 1.0
    bars = [f"{broker} {_bar(load / mean)} {load / 1e6:5.1f}" for broker, load in loads.items()]
    return f"{samples[-1].at_s:5.1f} s  {'  '.join(bars)}   hottest/mean {peak_to_mean(samples):.2f}"


def _bar(ratio: float) -> str:
    limit, width = round(_MEAN_WIDTH * LIMIT), _MEAN_WIDTH * len(BROKERS)
    filled = min(width, round(_MEAN_WIDTH * ratio))
    return "".join("#" if place < filled else "|" if place == limit else "." for place in range(width))


def _conclude(load: Workload, sampler: LoadSampler, shift_s: float, problems: Sequence[str]) -> int:
    is_good = True
    for what, window in (("at the beginning", sampler.between(0.0, shift_s)), ("after the shift", sampler.between(shift_s))):
        began_s = window[0].at_s - SAMPLE_S
        moves = [(sample.at_s - began_s, len(sample.moved)) for sample in window if sample.moved]
        last = f", the last after {moves[-1][0]:.1f} s" if moves else ""
        balanced_s = balanced_after_s(window, limit=LIMIT)
        is_good = is_good and balanced_s is not None
        when = "not balanced at the end" if balanced_s is None else f"every broker within {LIMIT} times the mean after {balanced_s:.1f} s"
        print(f"{what}: {when}; {sum(count for _, count in moves)} leaderships moved{last}; final ratio {peak_to_mean(window[-10:]):.2f}")
    pauses = [each.longest_gap_s for each, share in zip(load.ledger.partitions, zipf(PARTITIONS), strict=True) if share > 0.03]
    print(f"{load.ledger.acknowledged} records were acknowledged; the longest pause of a busy partition was {1000 * max(pauses):.0f} ms")
    print("\n".join(problems[:10]) if problems else "no client errors; no records lost, duplicated or reordered")
    return 0 if is_good and not problems else 1
