# lab: kafka-replication
"""The reference solution of the Kafka project. It detects divergence in Fetch, as Apache Kafka does."""

MIN_INSYNC_REPLICAS = 2
REPLICA_LAG_TIME_MAX_MS = 500
TICK_MS = 50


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
        self.epoch_start = 0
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
            self.epoch_start = len(self.disk.log)
            self.waiting.clear()
        self.leader, self.leader_epoch = metadata.leader, metadata.leader_epoch
        self.isr, self.partition_epoch = metadata.isr, metadata.partition_epoch
        self.proposed = None
        if self.leader == self.env.id:
            self.advance_high_watermark()

    def end_of_epoch(self, epoch):
        """Returns the highest epoch in the log that is not above this one, and its end offset."""
        end = sum(each <= epoch for each, _ in self.disk.log)
        return (self.disk.log[end - 1][0] if end else -1), end

    # The leader

    def on_fetch(self, fetch):
        follower, offset = fetch.sender, fetch.fetch_offset
        fields = {"leader_epoch": self.leader_epoch, "fetch_offset": offset}
        epoch, end = self.end_of_epoch(fetch.last_fetched_epoch)
        if epoch != fetch.last_fetched_epoch or end < offset:
            self.env.send(follower, "FetchResponse", **fields, diverging_epoch=(epoch, end))
            return
        self.end_offsets[follower] = offset
        if offset == len(self.disk.log):
            self.caught_up_ms[follower] = self.env.now()
        if follower not in self.isr and offset >= max(self.disk.high_watermark, self.epoch_start):
            self.propose([*self.isr, follower])
        self.advance_high_watermark()
        fields |= {"records": self.disk.log[offset:], "high_watermark": self.disk.high_watermark}
        self.env.send(follower, "FetchResponse", **fields, diverging_epoch=None)

    def advance_high_watermark(self):
        if len(self.isr) < MIN_INSYNC_REPLICAS:
            return
        followers = {*self.isr, *(self.proposed or [])} - {self.env.id}
        lowest = min([len(self.disk.log), *(self.end_offsets[each] for each in followers)])
        self.disk.high_watermark = max(self.disk.high_watermark, lowest)
        self.acknowledge()

    def acknowledge(self):
        for offset in [each for each in self.waiting if each < self.disk.high_watermark]:
            self.env.respond(self.waiting.pop(offset), offset=offset)

    def maintain_isr(self):
        oldest_ms = self.env.now() - REPLICA_LAG_TIME_MAX_MS
        in_sync = [each for each in self.isr if each == self.env.id or self.caught_up_ms[each] >= oldest_ms]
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
        last_epoch = log[-1][0] if log else -1
        self.env.send(self.leader, "Fetch", leader_epoch=self.leader_epoch, fetch_offset=len(log), last_fetched_epoch=last_epoch)

    def on_fetch_response(self, response):
        log = self.disk.log
        if response.fetch_offset != len(log):
            return
        if response.diverging_epoch is not None:
            epoch, leader_end = response.diverging_epoch
            self.truncate(min(leader_end, self.end_of_epoch(epoch)[1]))
            return
        log.extend(response.records)
        self.disk.high_watermark = min(response.high_watermark, len(log))
        if response.records:
            self.fetch()

    def truncate(self, offset):
        del self.disk.log[offset:]
        self.disk.high_watermark = min(self.disk.high_watermark, offset)
