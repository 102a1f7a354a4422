# lab: kafka-replication
"""A solution of the Kafka project that fetches as Apache Kafka does.

A follower fetches again as soon as it has a response, and the leader parks a fetch until it has records, of which it sends four at a time.
A follower also counts as caught up at its previous fetch once it reaches the log end offset that the leader had then.
"""

MIN_INSYNC_REPLICAS = 2
REPLICA_LAG_TIME_MAX_MS = 500
TICK_MS = 125
MAX_WAIT_MS = 80
RETRY_MS = 200
MAX_RECORDS = 4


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
        self.parked = {}
        self.request_id = 0
        env.set_timer("tick", TICK_MS)

    def on_timer(self, name):
        if name == "tick":
            self.env.set_timer("tick", TICK_MS)
            if self.leader == self.env.id:
                self.maintain_isr()
        elif name == "retry":
            self.fetch()
        elif name in self.parked:  # The timer of a parked fetch has the follower's id as its name.
            self.send_records(self.parked.pop(name))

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
            for follower in list(self.parked):
                self.send_records(self.parked.pop(follower))

    def on_metadata(self, metadata):
        if metadata.leader_epoch != self.leader_epoch:
            self.end_offsets = dict.fromkeys(self.env.peers, 0)
            self.caught_up_ms = dict.fromkeys(self.env.peers, self.env.now())
            self.epoch_start = len(self.disk.log)
            self.previous_fetches.clear()
            self.parked.clear()
            self.waiting.clear()
        self.leader, self.leader_epoch = metadata.leader, metadata.leader_epoch
        self.isr, self.partition_epoch = metadata.isr, metadata.partition_epoch
        self.proposed = None
        if self.leader == self.env.id:
            self.advance_high_watermark()
        self.fetch()

    def end_of_epoch(self, epoch):
        """Returns the highest epoch in the log that is not above this one, and its end offset."""
        end = sum(record_epoch <= epoch for record_epoch, _ in self.disk.log)
        return (self.disk.log[end - 1][0] if end else -1), end

    # The leader

    def on_fetch(self, fetch):
        follower, offset = fetch.sender, fetch.fetch_offset
        epoch, end = self.end_of_epoch(fetch.last_fetched_epoch)
        if epoch != fetch.last_fetched_epoch or end < offset:
            self.respond_to(fetch, diverging_epoch=(epoch, end))
            return
        self.record_fetch(follower, offset)
        if follower not in self.isr and offset >= max(self.disk.high_watermark, self.epoch_start):
            self.propose([*self.isr, follower])
        self.advance_high_watermark()
        if offset < len(self.disk.log):
            self.send_records(fetch)
        else:
            self.parked[follower] = fetch
            self.env.set_timer(follower, MAX_WAIT_MS)

    def record_fetch(self, follower, offset):
        self.end_offsets[follower] = offset
        if offset == len(self.disk.log):
            self.caught_up_ms[follower] = self.env.now()
        elif follower in self.previous_fetches:
            previous_ms, previous_end = self.previous_fetches[follower]
            if offset >= previous_end:
                self.caught_up_ms[follower] = previous_ms
        self.previous_fetches[follower] = (self.env.now(), len(self.disk.log))

    def send_records(self, fetch):
        offset = fetch.fetch_offset
        self.respond_to(fetch, records=self.disk.log[offset : offset + MAX_RECORDS], diverging_epoch=None)

    def respond_to(self, fetch, **fields):
        fields |= {"fetch_offset": fetch.fetch_offset, "request_id": fetch.request_id, "high_watermark": self.disk.high_watermark}
        self.env.send(fetch.sender, "FetchResponse", leader_epoch=self.leader_epoch, **fields)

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
        return self.env.now() - self.caught_up_ms[follower] > REPLICA_LAG_TIME_MAX_MS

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
        if self.leader in (None, self.env.id):
            return
        log = self.disk.log
        self.request_id += 1
        self.env.set_timer("retry", RETRY_MS)
        fields = {"fetch_offset": len(log), "last_fetched_epoch": log[-1][0] if log else -1, "request_id": self.request_id}
        self.env.send(self.leader, "Fetch", leader_epoch=self.leader_epoch, **fields)

    def on_fetch_response(self, response):
        self.update_log(response)
        if response.request_id == self.request_id:
            self.fetch()

    def update_log(self, response):
        log = self.disk.log
        if response.fetch_offset != len(log):
            return
        if response.diverging_epoch is not None:
            epoch, leader_end = response.diverging_epoch
            self.truncate(min(leader_end, self.end_of_epoch(epoch)[1]))
            return
        log.extend(response.records)
        self.disk.high_watermark = min(response.high_watermark, len(log))

    def truncate(self, offset):
        del self.disk.log[offset:]
        self.disk.high_watermark = min(self.disk.high_watermark, offset)
