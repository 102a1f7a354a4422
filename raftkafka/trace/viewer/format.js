"use strict";
// The formatter of all pages, including the console's. `base/texts/__init__.py` describes the templates, and formats them in Python.

/** Substitutes the placeholders of a template. `show` turns a value into a string. */
function fill(template, values, show = String) {
  return template.replace(/\{(\w+)(?:\|([^|}]*)\|([^}]*))?\}(?:\{([가-힣]+)\/([가-힣]+)\})?/g, (_, name, singular, plural, afterConsonant, afterVowel) => {
    if (singular !== undefined) return values[name] === 1 ? singular : plural;
    const value = show(values[name]);
    if (!afterConsonant) return value;
    const sound = finalSound(value);
    return value + (sound === "vowel" || (sound === "l" && afterConsonant === "으로") ? afterVowel : afterConsonant);
  });
}

/** Returns how a value ends when it is read in Korean: "vowel", "l" (ㄹ) or "consonant". For Latin names this is an approximation. */
function finalSound(value) {
  const word = value.replace(/[^0-9a-z가-힣]+$/i, "");
  if (/[가-힣]$/.test(word)) {
    const final = (word.charCodeAt(word.length - 1) - "가".charCodeAt(0)) % 28; // The index of the syllable's final consonant.
    return final === 0 ? "vowel" : final === 8 ? "l" : "consonant";
  }
  if (/([178]|le?)$/i.test(word)) return "l";
  return /([036mnp]|ng|[aeiou]c|ck)$/i.test(word) ? "consonant" : "vowel";
}
