// The client of the console's HTTP API, and the live state that the console pushes to the page.

import { isolated } from "./bidi.js";

/** The session data that was loaded at startup: cluster, bootstrap, readOnly, token, and what the commands need. */
export let session = {};

export async function openSession() {
  session = await get("api/session");
}

/** Sends a GET request and returns its JSON response. Throws an `Error` with the console's message if the request fails. */
export async function get(path, values = {}) {
  return readJson(await reach(fetch(urlOf(path, values))));
}

/** Returns a URL with a query. Null values are omitted. */
export function urlOf(path, values) {
  const query = new URLSearchParams(Object.entries(values).filter(([, value]) => value != null)).toString();
  return query ? `${path}?${query}` : path;
}

/** Sends a POST request with the CSRF token and returns its JSON response. */
export async function post(path, body = {}) {
  const headers = { "content-type": "application/json", "x-console-token": session.token };
  return readJson(await reach(fetch(path, { method: "POST", headers, body: JSON.stringify(body) })));
}

async function reach(response) {
  try {
    return await response;
  } catch {
    throw new Error(unreachable);
  }
}

async function readJson(response) {
  const result = await response.json().catch(() => ({}));
  if (!response.ok) throw new Error(isolated(result.error || `${response.status} ${response.statusText}`));
  return result;
}

let unreachable = "The console is not responding.";

/** Sets the translated error message for an unreachable console. */
export function setUnreachableMessage(sentence) {
  unreachable = sentence;
}

/** The latest state of each subject that the console publishes: nodes, topics, volumes, ... */
export const live = {};
const listeners = new Map();
const changed = new Set();

/** Calls the listener now and whenever one of the subjects changes. Returns a function that unsubscribes it. */
export function follow(subjects, listener) {
  for (const subject of subjects) {
    if (!listeners.has(subject)) listeners.set(subject, new Set());
    listeners.get(subject).add(listener);
  }
  listener();
  return () => subjects.forEach((subject) => listeners.get(subject).delete(listener));
}

/** Notifies each listener at most once per animation frame, however many subjects have changed. */
function notifyListeners() {
  const called = new Set([...changed].flatMap((subject) => [...(listeners.get(subject) || [])]));
  changed.clear();
  for (const listener of called) listener();
}

/** Opens the event stream with the viewer's stream.js. `onState` is called with true when it connects and with false when it disconnects. */
export function listen(onState) {
  const onEvent = (event) => {
    for (const [subject, state] of Object.entries(event)) {
      live[subject] = state;
      if (!changed.size) requestAnimationFrame(notifyListeners);
      changed.add(subject);
    }
  };
  openStream("./", "api/live", onEvent, onState);
}
