"use strict";
// Reads and writes the browser's storage. It may be full or forbidden, and then even `window.localStorage` throws.

function readStored(storage, key) {
  try {
    return window[storage].getItem(key);
  } catch {
    return null;
  }
}

/** Stores a value, or removes it if it is null. Returns whether that succeeded. */
function writeStored(storage, key, value) {
  try {
    if (value === null) window[storage].removeItem(key);
    else window[storage].setItem(key, value);
    return true;
  } catch {
    return false;
  }
}
