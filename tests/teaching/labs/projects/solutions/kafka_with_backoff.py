# lab: kafka-replication
"""A solution of the Kafka project that copies one record at a time, and removes one record at a time until the logs match, as Raft does.

As in the isr lab, a follower that has every record is never removed from the ISR. A follower joins only when it is caught up.
"""

MIN_INSYNC_REPLICAS = 2
REPLICA_LAG_TIME_MAX_MS = 500
TICK_MS = 30
MAX_RECORDS = 1


class Replica:
    def __init__(self, env):
        self.env = env
        self.disk = env.disk
        self.leader = None
        self.leader_epoch = self.partition_epoch = -1
        self.isr = []
        self.proposed = None
        self.end_offsets = {}
        self.caught_up_ms = {}
        self.waiting = {}
        env.set_timer("tick", TICK_MS)

    def on_timer(self, name):
        self.env.set_timer("tick", TICK_MS)
        if self.leader == self.env.id:
            self.maintain_isr()
        elif self.leader is not None:
            self.fetch()

    def on_message(self, message):
        if message.type == "LeaderAndIsr":
            self.on_metadata(message)
        elif message.leader_epoch != self.leader_epoch:
            return
        elif message.type == "Fetch":
            self.on_fetch(message)
        else:
            self.on_fetch_response(message)

    def on_request(self, request):
        if self.leader != self.env.id:
            self.env.respond(request, error="NOT_LEADER_OR_FOLLOWER")
        elif request.type == "Consume":
            records = self.disk.log[request.offset : self.disk.high_watermark]
            self.env.respond(request, values=[value for _, value in records])
        elif len(self.isr) < MIN_INSYNC_REPLICAS:
            self.env.respond(request, error="NOT_ENOUGH_REPLICAS")
        else:
            self.waiting[len(self.disk.log)] = request
            self.disk.log.append((self.leader_epoch, request.value))

    def on_metadata(self, metadata):
        if metadata.leader_epoch != self.leader_epoch:
            self.end_offsets = dict.fromkeys(self.env.peers, 0)
            self.caught_up_ms = dict.fromkeys(self.env.peers, self.env.now())
            self.fail_waiting()
        self.leader, self.leader_epoch = metadata.leader, metadata.leader_epoch
        self.isr, self.partition_epoch = metadata.isr, metadata.partition_epoch
        self.proposed = None
        if self.leader == self.env.id:
            self.advance_high_watermark()

    def fail_waiting(self):
        for request in self.waiting.values():
            self.env.respond(request, error="NOT_LEADER_OR_FOLLOWER")
        self.waiting.clear()

    def epoch_before(self, offset):
        return self.disk.log[offset - 1][0] if offset else -1

    # The leader

    def on_fetch(self, fetch):
        follower, offset = fetch.sender, fetch.fetch_offset
        fields = {"leader_epoch": self.leader_epoch, "fetch_offset": offset}
        if offset > len(self.disk.log) or self.epoch_before(offset) != fetch.last_fetched_epoch:
            self.env.send(follower, "FetchResponse", **fields, has_diverged=True)
            return
        self.end_offsets[follower] = offset
        if offset == len(self.disk.log):
            self.caught_up_ms[follower] = self.env.now()
        if follower not in self.isr and offset >= len(self.disk.log):
            self.propose([*self.isr, follower])
        self.advance_high_watermark()
        fields |= {"records": self.disk.log[offset : offset + MAX_RECORDS], "high_watermark": self.disk.high_watermark}
        self.env.send(follower, "FetchResponse", **fields, has_diverged=False)

    def advance_high_watermark(self):
        if len(self.isr) < MIN_INSYNC_REPLICAS:
            return
        followers = {*self.isr, *(self.proposed or [])} - {self.env.id}
        lowest = min([len(self.disk.log), *(self.end_offsets[follower] for follower in followers)])
        self.disk.high_watermark = max(self.disk.high_watermark, lowest)
        self.acknowledge()

    def acknowledge(self):
        for offset in [offset for offset in self.waiting if offset < self.disk.high_watermark]:
            self.env.respond(self.waiting.pop(offset), offset=offset)

    def is_lagging(self, follower):
        lacks_records = self.end_offsets[follower] < len(self.disk.log)
        return lacks_records and self.env.now() - self.caught_up_ms[follower] > REPLICA_LAG_TIME_MAX_MS

    def maintain_isr(self):
        in_sync = [broker for broker in self.isr if broker == self.env.id or not self.is_lagging(broker)]
        if self.proposed is not None:
            self.send_proposal()
        elif in_sync != self.isr:
            self.propose(in_sync)

    def propose(self, isr):
        if self.proposed is None:
            self.proposed = isr
            self.send_proposal()

    def send_proposal(self):
        self.env.send(
            "controller", "AlterPartition", leader_epoch=self.leader_epoch, partition_epoch=self.partition_epoch, isr=self.proposed
        )

    # A follower

    def fetch(self):
        log = self.disk.log
        last_epoch = self.epoch_before(len(log))
        self.env.send(self.leader, "Fetch", leader_epoch=self.leader_epoch, fetch_offset=len(log), last_fetched_epoch=last_epoch)

    def on_fetch_response(self, response):
        log = self.disk.log
        if response.fetch_offset != len(log):
            return
        if response.has_diverged:
            self.truncate(len(log) - 1)
            self.fetch()
            return
        log.extend(response.records)
        self.disk.high_watermark = min(response.high_watermark, len(log))
        if response.records:
            self.fetch()

    def truncate(self, offset):
        del self.disk.log[offset:]
        self.disk.high_watermark = min(self.disk.high_watermark, offset)
