"""Simulated consumer groups. Start with `classic_member` or `consumer_member` (KIP-848). Both poll and commit through `reader`."""
