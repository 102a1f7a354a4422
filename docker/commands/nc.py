#!/opt/kafka/venv/bin/python
"""The part of `nc` that health checks use, as in `nc -z localhost 9092`. The apache/kafka image has that command from BusyBox."""

import argparse
import socket
import sys


def main() -> int:
    parser = argparse.ArgumentParser(prog="nc", description="Check that a TCP port accepts connections. This nc transfers no data.")
    parser.add_argument("-z", action="store_true", help="Only connect. This nc always does that.")
    parser.add_argument("-n", action="store_true", help="Accepted for compatibility.")
    parser.add_argument("-v", dest="is_verbose", action="store_true", help="Print the result.")
    parser.add_argument("-w", dest="timeout_s", type=float, metavar="SECONDS", help="The time to wait for the connection.")
    parser.add_argument("host")
    parser.add_argument("port", type=int)
    options = parser.parse_args()
    address = f"{options.host}:{options.port}"
    try:
        socket.create_connection((options.host, options.port), timeout=options.timeout_s or None).close()
    except (OSError, OverflowError) as error:
        if options.is_verbose:
            print(f"nc: cannot connect to {address}: {error}", file=sys.stderr)
        return 1
    if options.is_verbose:
        print(f"{address} open", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
