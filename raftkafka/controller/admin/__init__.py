"""The admin APIs for configs, ACLs, quotas, SCRAM credentials and feature levels. The modules are independent of each other.

Start with `quota_control`, which shows the form that they share.
"""
