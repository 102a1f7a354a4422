#!/bin/sh
# Creates the connector as soon as the worker's REST API is up.
until curl --silent --fail --noproxy '*' -X PUT \
    -H 'Content-Type: application/json' --data @connector.json \
    "http://127.0.0.1:$RAFTKAFKA_PORT/connectors/archive/config"; do
    sleep 1
done
