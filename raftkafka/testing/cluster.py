"""`Cluster`: real brokers for one test or for many, on free ports and in a temporary directory.

This class runs in the test process and only forwards calls (`supervisor_client`). The work is done in a supervisor process
(`managed_cluster`), where the test's forks, patched clocks and environment variables have no effect.

Invariants
- No process and no file outlives the process that opened the cluster, even if that process is killed.
- Only that process and its forked children can inject faults.
"""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Concatenate, ParamSpec, TypeVar

from raftkafka.base import log_files
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.options.racks import checked_racks
from raftkafka.cluster.options.settings import broker_settings, check_keys
from raftkafka.operating_system import WINDOWS_MESSAGE, is_windows
from raftkafka.testing.client_settings import ClientSettings
from raftkafka.testing.injected_fault import InjectedFault
from raftkafka.testing.notices import log_fault_notices, log_plan_notices
from raftkafka.testing.record import Record, from_json, to_json
from raftkafka.testing.supervisor_client import SupervisorClient
from raftkafka.testing.worker_thread import in_thread

P = ParamSpec("P")
T = TypeVar("T")
Data = str | bytes | None

HEALTHY_TIMEOUT_S = 30.0
RECORDS_TIMEOUT_S = 30.0


class Cluster:
    """A cluster of real brokers on free ports. Write `with Cluster() as cluster`, or `async with` to get an `AsyncCluster`.

    - `nodes` is the number of nodes. Their ids start at 1, and each is a broker and a controller.
    - `settings` holds configs for all brokers. A topic config in it, such as `retention.ms`, becomes the default for all topics.
    - `secure` enables TLS, SASL and ACLs.
    - `record` records the nodes' messages and replica states, so that `write_trace` can write them as a web page.
    - `like_kafka` gives the cluster Apache Kafka's timeouts and behaviour in failures.
    - `racks` names the racks that the nodes get in turn. A consumer with `client.rack` then fetches from a replica in its rack.
    """

    def __init__(
        self,
        *,
        nodes: int = 3,
        settings: Mapping[str, str] | None = None,
        secure: bool = False,
        record: bool = False,
        like_kafka: bool = False,
        racks: Sequence[str] = (),
    ) -> None:
        entries = broker_settings(_as_text(settings), like_kafka=like_kafka)
        rack_names = list(checked_racks(racks or (), entries))
        self._settings = entries
        self._options = {"node_count": nodes, "settings": entries, "secure": secure, "record": record, "racks": rack_names}
        self._supervisor: SupervisorClient | None = None
        self._log_paths: dict[int, Path] = {}
        self._clients: dict[str, ClientSettings] = {}

    # --- lifecycle

    def open(self) -> Cluster:
        """Starts the cluster unless it is running. A `with` statement calls this method when its block begins."""
        if is_windows():
            raise ClusterError(WINDOWS_MESSAGE)
        if self._supervisor is None:
            try:
                self._open()
            except BaseException:
                self.close()
                raise
        return self

    def close(self) -> None:
        """Kills the brokers and deletes their files. A `with` statement calls this method when its block ends.

        In a child process that was forked after the cluster started, it leaves the cluster running.
        """
        supervisor, self._supervisor = self._supervisor, None
        if supervisor is not None:
            supervisor.close()

    def _open(self) -> None:
        check_keys(self._settings, origin="settings")
        self._supervisor = SupervisorClient()
        opened = self._call("open", **self._options)
        self._log_paths = dict(enumerate(map(Path, opened["log_paths"]), start=1))
        self._clients = {user: ClientSettings(**fields) for user, fields in opened["clients"].items()}

    def __enter__(self) -> Cluster:
        return self.open()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()

    async def __aenter__(self) -> AsyncCluster:
        try:
            await in_thread(self.open)
        except BaseException:
            self.close()
            raise
        return AsyncCluster(self)

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()

    # --- connecting

    @property
    def bootstrap_servers(self) -> str:
        """The value for a client's `bootstrap.servers`: `host:port` of each broker, separated by commas."""
        return self._client(None).bootstrap_servers

    @property
    def bootstrap(self) -> str:
        """The same as `bootstrap_servers`."""
        return self.bootstrap_servers

    def confluent_config(self, user: str | None = None) -> dict[str, Any]:
        """Returns the configs with which a confluent-kafka client connects to this cluster.

        With `secure=True`, the client connects as the user `alice`, who may use all topics, groups and transactional ids. In any cluster
        with ACLs, `user="admin"` connects as a super user.
        """
        return self._client(user).for_confluent_kafka()

    def kafka_python_config(self, user: str | None = None) -> dict[str, Any]:
        """Returns the keyword arguments with which a kafka-python client connects. `user` works as in `confluent_config`."""
        return self._client(user).for_kafka_python()

    def aiokafka_config(self, user: str | None = None) -> dict[str, Any]:
        """Returns the keyword arguments with which an aiokafka client connects. `user` works as in `confluent_config`."""
        return self._client(user).for_aiokafka()

    def properties_file(self, user: str | None = None) -> Path:
        """Returns the path of a properties file for Java clients and for `--command-config`. It is deleted with the cluster."""
        return Path(self._client(user).properties_file)

    # --- topics and state

    @property
    def node_ids(self) -> list[int]:
        """The ids of all nodes, including those that are down."""
        self._require_open()
        return list(self._log_paths)

    def create_topic(
        self,
        name: str,
        *,
        partitions: int = 1,
        replication_factor: int | None = None,
        replicas: int | None = None,
        config: Mapping[str, str] | None = None,
    ) -> str:
        """Creates a topic and returns its name once every broker knows it and its partitions have leaders.

        `replication_factor` defaults to 3, or to the number of nodes if that is less. `replicas` is another name for it.
        """
        if replication_factor is None:
            replication_factor = min(3, len(self.node_ids)) if replicas is None else replicas
        elif replicas not in (None, replication_factor):
            raise ClusterError(f"replication_factor={replication_factor} contradicts replicas={replicas}. Pass only one of them.")
        self._call("create_topic", name=name, partitions=partitions, replication_factor=replication_factor, config=_as_text(config))
        return name

    def delete_topic(self, name: str) -> None:
        """Deletes a topic with its records."""
        self._call("delete_topic", name=name)

    def leader_of(self, topic: str, partition: int = 0) -> int:
        """Waits up to 30 s until the partition has a leader, and returns the leader's node id."""
        return int(self._call("leader_of", topic=topic, partition=partition))

    def isr_of(self, topic: str, partition: int = 0) -> list[int]:
        """Returns the ids of the partition's in-sync replicas."""
        return list(self._call("isr_of", topic=topic, partition=partition))

    def controller(self) -> int:
        """Waits up to 30 s until there is an active controller, and returns its node id."""
        return int(self._call("controller"))

    def wait_until_healthy(self, *, timeout_s: float = HEALTHY_TIMEOUT_S) -> None:
        """Waits until every node serves clients, and every partition has a leader and all its replicas in sync."""
        self._call("wait_until_healthy", timeout_s=timeout_s)

    def log_path(self, node_id: int) -> Path:
        """Returns the path of the file that a node logs to. It is deleted with the cluster."""
        if node_id not in self.node_ids:
            raise ClusterError(f"the cluster has no node {node_id}. Its nodes are {', '.join(map(str, self.node_ids))}.")
        return self._log_paths[node_id]

    def log_of(self, node_id: int) -> str:
        """Returns what a node has logged since the cluster started. If that is more than 40 MiB, the oldest lines may be missing."""
        return log_files.read_log(self.log_path(node_id)).decode(errors="replace")

    # --- records

    def produce(
        self, topic: str, *records: Data | tuple[Data, Data], partition: int | None = None, timeout_s: float = RECORDS_TIMEOUT_S
    ) -> None:
        """Produces records to an existing topic, and waits until all are acknowledged. A record is a value or a `(key, value)` tuple.

        `Data` stands for `str`, `bytes` or `None`. Injected errors and the other faults between clients and brokers do not affect this
        method, or any other method of `Cluster`.
        """
        pairs = [list(map(to_json, each if isinstance(each, tuple) and len(each) == 2 else (None, each))) for each in records]
        self._call("produce", topic=topic, records=pairs, partition=partition, timeout_s=timeout_s)

    def read(self, topic: str, *, at_least: int = 0, timeout_s: float = RECORDS_TIMEOUT_S) -> list[Record]:
        """Returns all committed records of a topic, sorted by partition and offset. It first waits until there are `at_least` records.

        Like a `read_committed` consumer, it skips aborted records, and stops at the first open transaction of each partition.
        """
        rows = self._call("read", topic=topic, at_least=at_least, timeout_s=timeout_s)
        return [Record(partition, offset, from_json(key), from_json(value)) for partition, offset, key, value in rows]

    # --- faults

    def kill(self, *node_ids: int) -> None:
        """Crashes nodes with SIGKILL."""
        self._call("kill", node_ids=node_ids)

    def stop(self, *node_ids: int) -> None:
        """Shuts nodes down gracefully with SIGTERM: each hands over its leaderships and exits."""
        self._call("stop", node_ids=node_ids)

    def start(self, *node_ids: int) -> None:
        """Starts stopped or killed nodes again, and waits until they serve clients.

        If no majority of the nodes is running even then, no node can become ready, so it waits only until the processes have started.
        """
        self._call("start", node_ids=node_ids)

    def restart(self, *node_ids: int) -> None:
        """Stops and starts nodes one after the other. Without arguments it restarts all nodes."""
        for node_id in node_ids or self.node_ids:
            self.stop(node_id)
            self.start(node_id)

    def pause(self, *node_ids: int) -> None:
        """Pauses nodes with SIGSTOP. Their connections stay open."""
        self._call("pause", node_ids=node_ids)

    def resume(self, *node_ids: int) -> None:
        """Resumes paused nodes with SIGCONT."""
        self._call("resume", node_ids=node_ids)

    def isolate(self, *node_ids: int, peers: Sequence[int] = (), one_way: bool = False) -> None:
        """Creates a network partition between the nodes `node_ids` and the nodes `peers`. Clients still reach every node.

        `peers` defaults to all other nodes. With `one_way`, only the traffic from `node_ids` to `peers` is dropped.
        """
        self._call("shape_network", node_ids=node_ids, to=list(peers), one_way=one_way, delay_ms=0)

    def delay(self, *node_ids: int, ms: int, to: Sequence[int] = (), one_way: bool = False) -> None:
        """Delays the traffic between the nodes `node_ids` and the nodes `to` by `ms` milliseconds.

        `to` defaults to all other nodes. With `one_way`, only the traffic from `node_ids` to `to` is delayed.
        """
        self._call("shape_network", node_ids=node_ids, to=list(to), one_way=one_way, delay_ms=ms)

    def heal(self) -> None:
        """Removes every network fault, such as those of `isolate` and `delay`. To remove all kinds of faults, call `restore`."""
        self._call("heal")

    def elect_leader(self, node_id: int, topic: str, partition: int = 0) -> None:
        """Makes a node the leader of a partition by a preferred leader election. The node must be in the ISR."""
        self._call("elect_leader", node_id=node_id, topic=topic, partition=partition)

    def restore(self) -> None:
        """Removes all faults and waits until the cluster is healthy. Returns at once if no fault was injected."""
        self._call("restore")

    def inject(self, fault: str, *, seed: int | None = None) -> InjectedFault:
        """Starts any fault that docs/chaos/faults.md lists, such as `"stall leader:orders:0 300 ms"`.

        If the fault makes random choices, the same `seed` gives the same choices.
        """
        log_fault_notices(fault, self.node_ids)
        return self._begin("inject", fault=fault, seed=seed)

    def active_faults(self) -> list[InjectedFault]:
        """Returns the faults that are in force, oldest first, whichever method or plan started them."""
        supervisor = self._require_open()
        return [self._handle(supervisor, fields) for fields in supervisor.call("active_faults")]

    def run_scenario(self, name: str, *, seed: int = 1) -> list[dict[str, Any]]:
        """Runs a named scenario, such as `"leader-crash"`, and waits until the cluster has recovered.

        A scenario is a built-in sequence of faults (see docs/chaos/plans.md). The method returns one dictionary for each fault, with its
        `number`, `kind`, `text`, `nodes` and `partitions`, and the Unix times `began_s`, `ended_s` and `recovered_s`.
        """
        return list(self._call("run_scenario", name=name, seed=seed))

    def run_plan(self, plan: str, *, seed: int = 1) -> list[dict[str, Any]]:
        """Runs the text of a fault plan, such as `"500 ms +2000 kill leader"`, and returns the same as `run_scenario`.

        The example kills a leader after 500 ms, and restarts it 2000 ms later. A line that has no effect is logged as a warning. If the
        plan disables a safety rule (`break`) or sets a config, it is rejected unless the cluster was started with that same setting.
        """
        log_plan_notices(plan, {node_id: self.log_path(node_id) for node_id in self.node_ids})
        return list(self._call("run_plan", plan=plan, seed=seed))

    # --- error injection

    def inject_error(
        self,
        api: str,
        error: str,
        *,
        client: str | None = None,
        topic: str | None = None,
        times: int | None = None,
        skip: int = 0,
        execute: bool = False,
    ) -> InjectedFault:
        """Makes the brokers respond to requests of the API `api` with the error `error`.

        Example: `inject_error("Produce", "NOT_LEADER_OR_FOLLOWER", client="billing", times=3)`.

        - `client` limits the fault to the clients with this `client.id`. Without it, the fault affects all clients.
        - `topic` limits it to the Produce or Fetch requests that include this topic. Other topics in those requests get no error.
        - `skip` is the number of matching requests that are served normally before the first error.
        - `times` is the number of requests that get the error. Without it, the fault lasts until it is removed.
        - With `execute`, the broker executes the request, and then responds with the error.
        """
        return self._alter_responses("inject-error", api, client, times, skip, topic=topic, error=error, execute=execute)

    def delay_responses(
        self, api: str, *, ms: int, client: str | None = None, topic: str | None = None, times: int | None = None, skip: int = 0
    ) -> InjectedFault:
        """Delays responses by `ms` milliseconds. The other arguments select the requests, as in `inject_error`."""
        return self._alter_responses("delay-responses", api, client, times, skip, topic=topic, ms=ms)

    def drop_response(
        self, api: str, *, client: str | None = None, topic: str | None = None, times: int | None = 1, skip: int = 0, execute: bool = True
    ) -> InjectedFault:
        """Closes the connection instead of responding. The broker first executes the request, unless `execute` is false.

        The other arguments select the requests, as in `inject_error`.
        """
        return self._alter_responses("drop-response", api, client, times, skip, topic=topic, execute=execute)

    # --- recording

    def write_trace(self, path: Path | str, *, title: str = "test", since_s: float = 0.0) -> Path:
        """Writes the recorded messages, replica states and faults as a web page, and returns its path.

        The cluster must have been created with `record=True`. The page leaves out everything before `since_s`, which is a Unix time.
        If your test patches the clock, pass the real time, and not the patched one.
        """
        self._call("write_trace", path=str(Path(path).absolute()), title=title, since_s=since_s)
        return Path(path)

    # --- aliases from release 0.2.0

    wait_until_well = wait_until_healthy
    lead = elect_leader
    answer_late = delay_responses
    write_film = write_trace

    def cut(self, *node_ids: int, to: Sequence[int] = (), one_way: bool = False) -> None:
        """An alias of `isolate`."""
        self.isolate(*node_ids, peers=to, one_way=one_way)

    def refuse(
        self, api: str, error: str, *, client: str | None = None, times: int | None = None, skip: int = 0, carried_out: bool = False
    ) -> InjectedFault:
        """An alias of `inject_error`."""
        return self.inject_error(api, error, client=client, times=times, skip=skip, execute=carried_out)

    def lose_answer(
        self, api: str, *, client: str | None = None, times: int | None = 1, skip: int = 0, carried_out: bool = True
    ) -> InjectedFault:
        """An alias of `drop_response`."""
        return self.drop_response(api, client=client, times=times, skip=skip, execute=carried_out)

    # --- internals

    def _require_open(self) -> SupervisorClient:
        if self._supervisor is None:
            raise ClusterError("the cluster is not running: write `with Cluster() as cluster`.")
        return self._supervisor

    def _call(self, method: str, /, **arguments: object) -> Any:
        return self._require_open().call(method, **arguments)

    def _client(self, user: str | None) -> ClientSettings:
        self._require_open()
        if (user or "") not in self._clients:
            users = " and ".join(filter(None, self._clients))
            advice = f"Its users are {users}." if users else "Write Cluster(secure=True) for a cluster with users."
            raise ClusterError(f"the cluster has no user {user!r}. {advice}")
        return self._clients[user or ""]

    def _alter_responses(self, kind: str, api: str, client: str | None, times: int | None, skip: int, **effect: object) -> InjectedFault:
        return self._begin(
            "alter_responses", kind=kind, api=api, client=client, times=times, skip=skip, **{"ms": None, "error": None, **effect}
        )

    def _begin(self, method: str, /, **arguments: object) -> InjectedFault:
        supervisor = self._require_open()
        return self._handle(supervisor, supervisor.call(method, **arguments))

    def _handle(self, supervisor: SupervisorClient, fields: Mapping[str, Any]) -> InjectedFault:
        def remove() -> None:
            if self._supervisor is supervisor:
                supervisor.call("remove_fault", number=fields["number"])

        return InjectedFault(**fields, remove=remove)


def _awaited(method: Callable[Concatenate[Cluster, P], T]) -> Callable[Concatenate[AsyncCluster, P], Awaitable[T]]:
    async def call(self: AsyncCluster, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await in_thread(functools.partial(method, self.plain, *args, **kwargs))

    functools.update_wrapper(call, method)
    return call


class AsyncCluster:
    """The result of `async with Cluster()`, for Trio and asyncio.

    It has the methods of `Cluster` apart from `open` and `close`. They run in a worker thread, so you must await them. The properties,
    `log_path`, and the methods that return a client's settings need no `await`. The attribute `plain` is the underlying `Cluster`.
    """

    def __init__(self, plain: Cluster) -> None:
        self.plain = plain
        self.bootstrap = plain.bootstrap
        self.bootstrap_servers = plain.bootstrap_servers
        self.node_ids = plain.node_ids
        self.confluent_config = plain.confluent_config
        self.kafka_python_config = plain.kafka_python_config
        self.aiokafka_config = plain.aiokafka_config
        self.properties_file = plain.properties_file
        self.log_path = plain.log_path

    create_topic = _awaited(Cluster.create_topic)
    delete_topic = _awaited(Cluster.delete_topic)
    leader_of = _awaited(Cluster.leader_of)
    isr_of = _awaited(Cluster.isr_of)
    controller = _awaited(Cluster.controller)
    wait_until_healthy = _awaited(Cluster.wait_until_healthy)

    produce = _awaited(Cluster.produce)
    read = _awaited(Cluster.read)

    kill = _awaited(Cluster.kill)
    stop = _awaited(Cluster.stop)
    start = _awaited(Cluster.start)
    restart = _awaited(Cluster.restart)
    pause = _awaited(Cluster.pause)
    resume = _awaited(Cluster.resume)
    isolate = _awaited(Cluster.isolate)
    delay = _awaited(Cluster.delay)
    heal = _awaited(Cluster.heal)
    elect_leader = _awaited(Cluster.elect_leader)
    restore = _awaited(Cluster.restore)

    inject = _awaited(Cluster.inject)
    active_faults = _awaited(Cluster.active_faults)
    run_scenario = _awaited(Cluster.run_scenario)
    run_plan = _awaited(Cluster.run_plan)

    inject_error = _awaited(Cluster.inject_error)
    delay_responses = _awaited(Cluster.delay_responses)
    drop_response = _awaited(Cluster.drop_response)

    log_of = _awaited(Cluster.log_of)
    write_trace = _awaited(Cluster.write_trace)

    # Aliases from release 0.2.0.
    wait_until_well = _awaited(Cluster.wait_until_well)
    cut = _awaited(Cluster.cut)
    lead = _awaited(Cluster.lead)
    refuse = _awaited(Cluster.refuse)
    answer_late = _awaited(Cluster.answer_late)
    lose_answer = _awaited(Cluster.lose_answer)
    write_film = _awaited(Cluster.write_film)


def _as_text(settings: Mapping[str, object] | None) -> dict[str, str]:
    """Accepts numbers, booleans and paths as values, although Kafka's settings are strings."""
    return {key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in (settings or {}).items()}
