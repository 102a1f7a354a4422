#!/bin/sh
# Starts or stops a temporary PostgreSQL server, which has its files in $PGDATA and
# listens on $PGHOST:$PGPORT.
# Usage: sh postgres.sh start|stop|find
set -eu

# Debian, Red Hat and Homebrew keep the server's programs outside the PATH.
find_programs() {
    for directory in "$(pg_config --bindir 2>/dev/null)" $(echo "$PATH" | tr : ' ') \
        /usr/lib/postgresql/*/bin /usr/pgsql-*/bin \
        /opt/homebrew/opt/postgresql*/bin /usr/local/opt/postgresql*/bin; do
        if [ -x "$directory/initdb" ] && [ -x "$directory/psql" ]; then
            echo "$directory"
            return
        fi
    done
    echo "PostgreSQL is not installed: initdb was not found." >&2
    return 1
}

# PostgreSQL refuses to run as root, which is the usual user in a CI container.
as_owner() {
    if [ "$(id -u)" = 0 ]; then
        (cd / && runuser -u nobody -- "$@")
    else
        "$@"
    fi
}

bin=$(find_programs)
case $1 in
start)
    as_owner "$bin/initdb" --username="$PGUSER" --auth=trust \
        --encoding=UTF8 --no-locale --no-sync
    as_owner "$bin/pg_ctl" start \
        --options="-c listen_addresses=$PGHOST -c unix_socket_directories="
    "$bin/psql" --quiet --set=ON_ERROR_STOP=1 --file=schema.sql
    ;;
stop) as_owner "$bin/pg_ctl" stop --mode=fast ;;
find) echo "$bin" ;;
esac
