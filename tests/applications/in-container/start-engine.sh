# Starts a stand-in for Docker, and waits for its client. The run stops the engine when it ends.
PYTHONPATH=../../.. python -m tests.application.stand_in_engine "$RAFTKAFKA_SCRATCH/engine" &
until [ -x "$RAFTKAFKA_SCRATCH/engine/docker" ]; do
    kill -0 $! || exit 1
    sleep 0.1
done
