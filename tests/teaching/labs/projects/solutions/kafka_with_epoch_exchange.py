# lab: kafka-replication
"""A differently designed solution of the Kafka project.

A follower asks for the leader's list of epochs before it fetches, in the style of KIP-101. The leader holds an empty fetch until it has
news, sends two records at a time, and syncs every write. It advances the high watermark under min.insync.replicas and fails the waiting
requests, as Apache Kafka did before version 4.
"""

from itertools import groupby

MAX_LAG_MS, MAX_WAIT_MS, RETRY_MS = 500, 100, 150


class Replica:
    def __init__(self, env):
        self.env, self.disk = env, env.disk
        self.metadata = self.role = None

    def on_message(self, message):
        if message.sender == "controller":
            previous, self.metadata = self.metadata, message
            if previous is None or previous.leader_epoch != message.leader_epoch:
                if self.role is not None:
                    self.role.close()
                self.role = (Leader if message.leader == self.env.id else Follower)(self.env, message)
            self.role.update(message)
        elif message.leader_epoch == self.metadata.leader_epoch:
            getattr(self.role, f"on_{message.type}")(message)
        self.disk.sync()

    def on_timer(self, name):
        self.role.on_timer(name)

    def on_request(self, request):
        self.role.on_request(request)
        self.disk.sync()


class Follower:
    def __init__(self, env, metadata):
        self.env, self.disk, self.leader, self.epoch = env, env.disk, metadata.leader, metadata.leader_epoch
        self.is_verified, self.number = False, 0
        self.ask()

    def update(self, metadata):
        pass

    def close(self):
        self.env.cancel_timer("retry")

    def on_request(self, request):
        self.env.respond(request, error="NOT_LEADER_OR_FOLLOWER")

    def on_timer(self, name):
        self.ask()

    def ask(self):
        if self.leader is None:
            return
        self.env.set_timer("retry", RETRY_MS)
        if self.is_verified:
            self.number += 1
            self.env.send(self.leader, "Fetch", leader_epoch=self.epoch, fetch_offset=len(self.disk.log), number=self.number)
        else:
            self.env.send(self.leader, "OffsetsForLeaderEpoch", leader_epoch=self.epoch)

    def on_OffsetsForLeaderEpochResponse(self, response):
        if not self.is_verified:
            theirs = [epoch for epoch, count in response.epochs for _ in range(count)]
            keep = sum(own == other for (own, _), other in zip(self.disk.log, theirs, strict=False))
            self.disk.log = self.disk.log[:keep]
            self.disk.high_watermark = min(self.disk.high_watermark, keep)
            self.is_verified = True
            self.ask()

    def on_FetchResponse(self, response):
        self.disk.log += response.records[len(self.disk.log) - response.base_offset :]
        self.disk.high_watermark = max(self.disk.high_watermark, min(response.high_watermark, len(self.disk.log)))
        if response.number == self.number:
            self.ask()


class Leader:
    def __init__(self, env, metadata):
        self.env, self.disk, self.epoch = env, env.disk, metadata.leader_epoch
        self.followers = {peer: {"end": 0, "caught_up_ms": env.now(), "fetch": None} for peer in env.peers}
        self.pending = []
        env.set_timer("leader", MAX_WAIT_MS)

    def update(self, metadata):
        self.metadata, self.joining = metadata, set()
        self.progress()

    def close(self):
        self.env.cancel_timer("leader")
        for _, request in self.pending:
            self.env.respond(request, error="NOT_LEADER_OR_FOLLOWER")

    def on_request(self, request):
        if request.type == "Consume":
            self.env.respond(request, values=[record[1] for record in self.disk.log[: self.disk.high_watermark][request.offset :][:5]])
        elif len(self.metadata.isr) < 2:
            self.env.respond(request, error="NOT_ENOUGH_REPLICAS")
        else:
            self.disk.log.append((self.epoch, request.value))
            self.pending.append((len(self.disk.log) - 1, request))
            self.answer_fetches()

    def on_timer(self, name):
        self.env.set_timer("leader", MAX_WAIT_MS)
        self.answer_fetches()
        lagging = {peer for peer, follower in self.followers.items() if self.env.now() - follower["caught_up_ms"] > MAX_LAG_MS}
        self.want({*self.metadata.isr, *self.joining} - lagging)

    def want(self, isr):
        if isr != set(self.metadata.isr) or self.joining:
            self.env.send(
                "controller", "AlterPartition", leader_epoch=self.epoch, partition_epoch=self.metadata.partition_epoch, isr=sorted(isr)
            )

    def on_OffsetsForLeaderEpoch(self, request):
        epochs = [(epoch, len(list(records))) for epoch, records in groupby(self.disk.log, key=lambda record: record[0])]
        self.env.send(request.sender, "OffsetsForLeaderEpochResponse", leader_epoch=self.epoch, epochs=epochs)

    def on_Fetch(self, fetch):
        follower = self.followers[fetch.sender]
        follower.update(end=fetch.fetch_offset, fetch=fetch)
        if fetch.fetch_offset < len(self.disk.log):
            self.answer(fetch.sender)
        else:
            follower["caught_up_ms"] = self.env.now()
            if fetch.sender not in self.metadata.isr:
                self.joining.add(fetch.sender)
        self.progress()

    def answer_fetches(self):
        for peer, follower in self.followers.items():
            if follower["fetch"] is not None:
                self.answer(peer)

    def answer(self, peer):
        fetch, self.followers[peer]["fetch"] = self.followers[peer]["fetch"], None
        fields = {"records": self.disk.log[fetch.fetch_offset :][:2], "high_watermark": self.disk.high_watermark, "number": fetch.number}
        self.env.send(peer, "FetchResponse", leader_epoch=self.epoch, base_offset=fetch.fetch_offset, **fields)

    def progress(self):
        ends = [follower["end"] for peer, follower in self.followers.items() if peer in self.metadata.isr or peer in self.joining]
        self.disk.high_watermark = max(self.disk.high_watermark, min(ends, default=len(self.disk.log)))
        while self.pending and self.pending[0][0] < self.disk.high_watermark:
            offset, request = self.pending.pop(0)
            if len(self.metadata.isr) < 2:
                self.env.respond(request, error="NOT_ENOUGH_REPLICAS_AFTER_APPEND")
            else:
                self.env.respond(request, offset=offset)
