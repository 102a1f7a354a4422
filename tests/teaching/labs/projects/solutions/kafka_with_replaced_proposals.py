# lab: kafka-replication
"""A solution of the Kafka project whose leader proposes the ISR that it wants now, even if an earlier proposal is unanswered.

The high watermark waits for every follower that has been proposed with the current partition epoch. It advances under
min.insync.replicas, and the waiting requests then fail. A follower fetches only on a slow timer, and skips records that it already has.
"""

MIN_INSYNC_REPLICAS = 2
REPLICA_LAG_TIME_MAX_MS = 500
TICK_MS = 100


class Replica:
    def __init__(self, env):
        self.env = env
        self.disk = env.disk
        self.leader = None
        self.leader_epoch = self.partition_epoch = -1
        self.isr = []
        self.proposed = set()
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
            self.waiting.clear()
        self.leader, self.leader_epoch = metadata.leader, metadata.leader_epoch
        self.isr, self.partition_epoch = metadata.isr, metadata.partition_epoch
        self.proposed.clear()
        if self.leader == self.env.id:
            self.advance_high_watermark()

    def end_of_epoch(self, epoch):
        """Returns the highest epoch in the log that is not above this one, and its end offset."""
        end = sum(record_epoch <= epoch for record_epoch, _ in self.disk.log)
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
        if follower not in self.isr and offset >= len(self.disk.log):
            self.propose([*self.isr, follower])
        self.advance_high_watermark()
        fields |= {"records": self.disk.log[offset:], "high_watermark": self.disk.high_watermark}
        self.env.send(follower, "FetchResponse", **fields, diverging_epoch=None)

    def advance_high_watermark(self):
        followers = {*self.isr, *self.proposed} - {self.env.id}
        lowest = min([len(self.disk.log), *(self.end_offsets[follower] for follower in followers)])
        self.disk.high_watermark = max(self.disk.high_watermark, lowest)
        self.acknowledge()

    def acknowledge(self):
        for offset in [offset for offset in self.waiting if offset < self.disk.high_watermark]:
            request = self.waiting.pop(offset)
            if len(self.isr) >= MIN_INSYNC_REPLICAS:
                self.env.respond(request, offset=offset)
            else:
                self.env.respond(request, error="NOT_ENOUGH_REPLICAS_AFTER_APPEND")

    def is_lagging(self, follower):
        return self.env.now() - self.caught_up_ms[follower] > REPLICA_LAG_TIME_MAX_MS

    def maintain_isr(self):
        members = sorted({*self.isr, *self.proposed})
        in_sync = [broker for broker in members if broker == self.env.id or not self.is_lagging(broker)]
        # Only a new partition epoch ends the wait for a proposed follower, so the leader may have to propose the ISR that it has.
        if self.proposed or in_sync != self.isr:
            self.propose(in_sync)

    def propose(self, isr):
        self.proposed.update(isr)
        self.env.send("controller", "AlterPartition", leader_epoch=self.leader_epoch, partition_epoch=self.partition_epoch, isr=isr)

    # A follower

    def fetch(self):
        log = self.disk.log
        last_epoch = log[-1][0] if log else -1
        self.env.send(self.leader, "Fetch", leader_epoch=self.leader_epoch, fetch_offset=len(log), last_fetched_epoch=last_epoch)

    def on_fetch_response(self, response):
        log = self.disk.log
        if response.diverging_epoch is None:
            log.extend(response.records[len(log) - response.fetch_offset :])
            self.disk.high_watermark = min(response.high_watermark, len(log))
        elif response.fetch_offset == len(log):
            epoch, leader_end = response.diverging_epoch
            self.truncate(min(leader_end, self.end_of_epoch(epoch)[1]))

    def truncate(self, offset):
        del self.disk.log[offset:]
        self.disk.high_watermark = min(self.disk.high_watermark, offset)
