"""Code that looks inside record batches. Start with `validation`, a leader's checks, and `replicated`, a follower's checks."""
