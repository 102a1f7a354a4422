"use strict";
// Reads a file that a student opens: decodes its bytes, and finds out which lab it solves.

/** A file cannot be opened. The message is for the student. */
class UnreadableFile extends Error {}

/** Returns `{ text, warning }` for a file. The warning is empty unless the encoding was a guess. Throws `UnreadableFile`. */
async function readSolution(file) {
  if (file.size > MAX_FILE_BYTES) throw new UnreadableFile(t("editor.tooLarge", { file: file.name, limit: MAX_FILE_BYTES.toLocaleString("en") }));
  const buffer = await file.arrayBuffer().catch(() => {
    throw new UnreadableFile(t("editor.unreadable", { file: file.name }));
  });
  const { text, warning } = decodeSolution(new Uint8Array(buffer));
  if (!text.trim()) throw new UnreadableFile(t("editor.emptyFile", { file: file.name }));
  // Binary files have control characters. Notebooks and rich text, which TextEdit saves by default, begin with a brace.
  if (/[\0-\x08]|^\s*\{/.test(text)) throw new UnreadableFile(t("editor.notPython", { file: file.name }));
  return { text, warning };
}

/** Decodes UTF-8, UTF-16, or else CP949, which Korean Windows saves. Every line of the result ends with a line feed. */
function decodeSolution(bytes) {
  const decode = (encoding, fatal) => new TextDecoder(encoding, { fatal }).decode(bytes).replace(/\r\n?/g, "\n");
  const decodeExactly = (encoding) => {
    try {
      return decode(encoding, true);
    } catch {
      return null;
    }
  };
  const encoding = unicodeEncodingOf(bytes);
  const unicode = decodeExactly(encoding);
  if (unicode !== null) return { text: unicode, warning: "" };
  const korean = encoding === "utf-8" ? decodeExactly("euc-kr") : null; // In browsers, this name stands for CP949.
  if (korean !== null) return { text: korean, warning: t("editor.readAsCp949") };
  const text = decode(encoding, false);
  const line = text.slice(0, text.indexOf("\ufffd")).split("\n").length;
  return { text, warning: t("editor.unknownEncoding", { line }) };
}

/** Recognizes UTF-16 by its byte-order mark, or by the zero byte in its first character, which is ASCII in a Python file. */
function unicodeEncodingOf([first, second]) {
  if ((first === 0xff && second === 0xfe) || second === 0) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || first === 0) return "utf-16be";
  return "utf-8";
}

/** Returns the lab that a file solves, according to its `# lab:` line or else its functions or its class. Throws `UnreadableFile`. */
function labOfSolution(source, fileName, labs, current) {
  const marker = /^# *lab: *(\S+)/m.exec(source);
  if (marker) {
    const named = labs.find((lab) => lab.name === marker[1]);
    if (!named) throw new UnreadableFile(t("editor.unknownLab", { file: fileName, lab: marker[1].slice(0, 80) }));
    return named;
  }
  const defined = [...source.matchAll(/^(?:def|class) +(\w+)/gm)].map((match) => match[1]);
  return [current, ...labs].find((lab) => lab.defines.some((name) => defined.includes(name))) ?? current;
}

/** Calls `onFiles` with the files that are dropped anywhere in a window. Otherwise the browser would leave the page to show them. */
function acceptDroppedFiles(target, onFiles) {
  const onDrag = (event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    event.stopPropagation(); // CodeMirror would insert the file at the mouse pointer.
    document.body.classList.toggle("dropping", event.type === "dragover");
    if (event.type === "drop") onFiles([...event.dataTransfer.files]);
  };
  for (const type of ["dragover", "dragleave", "drop"]) target.addEventListener(type, onDrag, { capture: true });
}
