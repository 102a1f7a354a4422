"""The admin APIs for configs, ACLs, quotas, SCRAM credentials and feature levels. Each module can be read alone."""
