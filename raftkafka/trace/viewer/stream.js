"use strict";
// The client of the console's event streams (`console/streams.py`), for the console's page and for the live trace.

const RECONNECT_MS = 1000;
const WEBSOCKET_ATTEMPTS = 2; // The first attempt may fail only because the console was restarted at that moment.

/** Calls `onEvent` with each event of the stream at `path`, below the console's `root` URL, and reconnects when necessary.
 *
 * `onState` is called with true when the stream connects, and with false when it disconnects. */
function openStream(root, path, onEvent, onState = () => {}) {
  const url = new URL(root + path, location.href);
  const onMessage = ({ data }) => data && onEvent(JSON.parse(data));
  let failures = 0;

  async function connect() {
    // A restarted console has a new token.
    const response = await fetch(`${root}api/session`).catch(() => null);
    const session = response?.ok ? await response.json().catch(() => null) : null;
    if (!session) {
      onState(false);
      if (response?.status !== 401) setTimeout(connect, RECONNECT_MS); // Each attempt would ask for the password again.
      return;
    }
    const socket = new WebSocket(url.href.replace(/^http/, "ws"), session.streamToken);
    failures += 1;
    socket.onmessage = onMessage;
    socket.onopen = () => {
      failures = 0;
      onState(true);
    };
    socket.onclose = () => {
      if (failures >= WEBSOCKET_ATTEMPTS) connectWithoutWebSocket();
      else if (failures > 0) connect();
      else {
        onState(false);
        setTimeout(connect, RECONNECT_MS);
      }
    };
  }

  /** A proxy may not forward WebSockets, and a browser may not send the password with them. */
  function connectWithoutWebSocket() {
    const source = new EventSource(url);
    source.onmessage = onMessage;
    source.onopen = () => onState(true);
    source.onerror = () => onState(false);
  }

  connect();
}
