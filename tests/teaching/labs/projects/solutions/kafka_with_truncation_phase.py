# lab: kafka-replication
"""A solution of the Kafka project whose followers truncate in rounds of OffsetsForLeaderEpoch before they fetch, as in KIP-279.

The leader trusts every Fetch of its epoch, and sends three records at a time. It removes a follower as our own broker does: only if the
follower lacks records, and has not reached the log end offset of its previous fetch in time. A follower syncs what it copies.
"""

MIN_INSYNC_REPLICAS = 2
REPLICA_LAG_TIME_MAX_MS = 500
TICK_MS = 40
MAX_RECORDS = 3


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
        self.previous_fetches = {}
        self.is_truncating = True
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
        elif message.type == "OffsetsForLeaderEpoch":
            self.on_epoch_request(message)
        elif message.type == "OffsetsForLeaderEpochResponse":
            self.on_epoch_response(message)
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
            self.previous_fetches.clear()
            self.is_truncating = True
            self.waiting.clear()
        self.leader, self.leader_epoch = metadata.leader, metadata.leader_epoch
        self.isr, self.partition_epoch = metadata.isr, metadata.partition_epoch
        self.proposed = None
        if self.leader == self.env.id:
            self.advance_high_watermark()

    def end_of_epoch(self, epoch):
        """Returns the highest epoch in the log that is not above this one, and its end offset."""
        end = sum(record_epoch <= epoch for record_epoch, _ in self.disk.log)
        return (self.disk.log[end - 1][0] if end else -1), end

    # The leader

    def on_epoch_request(self, request):
        epoch_end = self.end_of_epoch(request.last_epoch)
        self.env.send(request.sender, "OffsetsForLeaderEpochResponse", leader_epoch=self.leader_epoch, epoch_end=epoch_end)

    def on_fetch(self, fetch):
        follower, offset = fetch.sender, fetch.fetch_offset
        self.record_fetch(follower, offset)
        if follower not in self.isr and offset >= max(self.disk.high_watermark, self.epoch_start):
            self.propose([*self.isr, follower])
        self.advance_high_watermark()
        fields = {"records": self.disk.log[offset : offset + MAX_RECORDS], "high_watermark": self.disk.high_watermark}
        self.env.send(follower, "FetchResponse", leader_epoch=self.leader_epoch, fetch_offset=offset, **fields)

    def record_fetch(self, follower, offset):
        self.end_offsets[follower] = offset
        if offset == len(self.disk.log):
            self.caught_up_ms[follower] = self.env.now()
        elif follower in self.previous_fetches:
            previous_ms, previous_end = self.previous_fetches[follower]
            if offset >= previous_end:
                self.caught_up_ms[follower] = previous_ms
        self.previous_fetches[follower] = (self.env.now(), len(self.disk.log))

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

    def last_epoch(self):
        return self.disk.log[-1][0] if self.disk.log else -1

    def fetch(self):
        if self.is_truncating:
            self.env.send(self.leader, "OffsetsForLeaderEpoch", leader_epoch=self.leader_epoch, last_epoch=self.last_epoch())
        else:
            self.env.send(self.leader, "Fetch", leader_epoch=self.leader_epoch, fetch_offset=len(self.disk.log))

    def on_epoch_response(self, response):
        if not self.is_truncating:
            return
        epoch, leader_end = response.epoch_end
        self.truncate(min(leader_end, self.end_of_epoch(epoch)[1]))
        self.is_truncating = self.last_epoch() != epoch
        self.fetch()

    def on_fetch_response(self, response):
        log = self.disk.log
        if response.fetch_offset != len(log):
            return
        log.extend(response.records)
        self.disk.high_watermark = max(self.disk.high_watermark, min(response.high_watermark, len(log)))
        self.disk.sync()
        if response.records:
            self.fetch()

    def truncate(self, offset):
        del self.disk.log[offset:]
        self.disk.high_watermark = min(self.disk.high_watermark, offset)
