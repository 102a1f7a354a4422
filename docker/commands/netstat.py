#!/opt/kafka/venv/bin/python
"""The part of `netstat` that health checks use, as in `netstat -ltn | grep 9092`. The apache/kafka image has that command from BusyBox."""

import argparse

import psutil


def main() -> None:
    parser = argparse.ArgumentParser(prog="netstat", description="List TCP sockets, with numeric addresses.")
    parser.add_argument("-a", dest="shows_all", action="store_true", help="Show listening and connected sockets.")
    parser.add_argument("-l", dest="shows_listening", action="store_true", help="Show only listening sockets.")
    parser.add_argument("-n", "-p", "-t", "-u", action="store_true", help="Accepted for compatibility.")
    options = parser.parse_args()
    for connection in psutil.net_connections("tcp"):
        is_listening = connection.status == psutil.CONN_LISTEN
        if options.shows_all or is_listening == options.shows_listening:
            local_address = ":".join(map(str, connection.laddr))
            remote_address = ":".join(map(str, connection.raddr)) or "0.0.0.0:*"
            print(f"tcp 0 0 {local_address} {remote_address} {connection.status}")


if __name__ == "__main__":
    main()
