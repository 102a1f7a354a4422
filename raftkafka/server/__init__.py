"""The real runtime. It runs a `BrokerNode` on Trio with sockets, files and a clock. The `simulation` package is the other runtime.

Read in this order:
1. `main.py` builds a node from its config, and `server.py` starts the tasks.
2. `driver.py` passes events to the node and executes the node's effects. `poller.py` waits for those events.
3. `listeners.py` (inbound) and `links.py` (outbound) manage connections, and `stream.py` splits their bytes into frames.
4. `disk.py`, `clock.py`, `log.py`, `settings.py` and `descriptors.py` provide the file system, time, logging and limits.

The other modules are optional features:
- Security: `tls.py`, `link_authentication.py` and `jwks.py`.
- Monitoring: `http_server.py`, `metrics_page.py`, `trace_route.py`, `trace_recorder.py` and `sampling.py`.
- Checking applications: `client_capture.py`.
- Fault injection: `faults.py` (network and disk), `fault_injection.py` (responses to clients) and `control_socket.py`.
"""
