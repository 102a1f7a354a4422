"""Simulated transactional clients. Read `transactional_client`, then `ledger`, which records what they wrote, and `ledger_clients`."""
