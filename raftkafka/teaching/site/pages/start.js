"use strict";
// Starts the Python worker early, while the page is still loading its scripts.

function newWorker() {
  return new Worker("worker.js", { type: "module" });
}

const firstWorker = newWorker();
