"""A simulated share group (KIP-932). Read `clients`, `member` and `deliveries`, in this order."""
