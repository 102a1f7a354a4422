// Keeps right-to-left text and bidirectional control characters in a user's text from reordering the text around it.

const CONTROLS = /[\p{Bidi_Control}\u2029]/gu;
const LETTER = String.raw`[\u0590-\u061b\u061d-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`;
const RIGHT_TO_LEFT_RUN = new RegExp(`${LETTER}(?: *${LETTER})*`, "gu");
const ISOLATED = new RegExp(`\u2066(${RIGHT_TO_LEFT_RUN.source})\u2069`, "gu"); // A sentence may be part of another one.

export function affectsDirection(text) {
  return text.search(RIGHT_TO_LEFT_RUN) >= 0 || text.search(CONTROLS) >= 0;
}

/** Returns a text that is safe inside a sentence. Its control characters become visible, because one of them could end the isolation. */
export function isolated(text) {
  const visible = text.replace(ISOLATED, "$1").replace(CONTROLS, (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return visible.replace(RIGHT_TO_LEFT_RUN, "\u2066$&\u2069");
}
