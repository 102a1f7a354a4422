// Runs the simulator in Python, and tells the page what happens. Who wants another run before this one is over ends the worker.
//   in:  { script, isDrawn, lesson }      out: { told } (JSON of `tab.py`), { failed }

const CASTAGNOLI = 0x82f63b78;
const PROGRAM = "/program";

/** The bytes of a file that is packed, by a worker of its own: this one is busy with Python. */
function unpacked(name) {
  const unpacker = new Worker("unpack.js");
  unpacker.postMessage(name);
  return new Promise((resolve, reject) => {
    unpacker.onerror = () => reject(new Error("unpack.js"));
    unpacker.onmessage = ({ data }) => {
      unpacker.terminate();
      if (data.failed) reject(new Error(data.failed));
      else resolve(new Uint8Array(data));
    };
  });
}

/** Python with its memory as it was when the site was built, and the program in it. */
async function startPython(memory) {
  const [{ loadPyodide }, { default: createPython }] = await Promise.all([import("./pyodide/pyodide.mjs"), import("./pyodide/pyodide.asm.mjs")]);
  return loadPyodide({
    indexURL: new URL("pyodide/", import.meta.url).href,
    _loadSnapshot: new Uint8Array(1), // It would wait for the memory before it does anything else.
    createPyodideModule: async (settings) => {
      const [module, bytes] = await Promise.all([createPython(settings), memory]);
      module._free(module._malloc(bytes.length)); // Makes room: there is more than what Python begins with.
      const restore = module.API.restoreSnapshot;
      module.API.restoreSnapshot = () => restore(bytes);
      return module;
    },
  });
}

/** Puts files where Python looks for them: their sizes are in the first line, their contents follow. */
function writeFiles({ FS }, packed) {
  let start = packed.indexOf(10) + 1;
  for (const [name, size] of Object.entries(JSON.parse(new TextDecoder().decode(packed.subarray(0, start))))) {
    const path = `${PROGRAM}/${name}`;
    FS.mkdirTree(path.slice(0, path.lastIndexOf("/")));
    FS.writeFile(path, packed.subarray(start, (start += size)));
  }
}

async function load() {
  const [memory, files] = ["python.gz", "files.gz"].map(unpacked);
  const [python, hasher, packed] = await Promise.all([startPython(memory), import("./hash-wasm.js").then(() => self.hashwasm.createCRC32(CASTAGNOLI)), files]);
  self.checksum = (data) => parseInt(hasher.init().update(data).digest("hex"), 16);
  writeFiles(python, packed);
  return python.runPython(`
import js
from pyodide.ffi import to_js
from raftkafka.teaching.site.snapshot import complete
from raftkafka.teaching.site.tab import run

def run_and_tell(script, is_drawn, lesson, tell):
    def told(text):
        tell(text)
        import cramjam  # Large: the page knows by now that the run begins, and to load it in full swing would slow down the rest.

    run(script, is_drawn, lesson, told)

complete(lambda data: js.checksum(to_js(memoryview(data))))
run_and_tell
`);
}

const loaded = load();
loaded.catch(() => {}); // Who wants a run is told.

self.onmessage = async ({ data: { script, isDrawn, lesson } }) => {
  try {
    const run = await loaded;
    run(script, isDrawn, lesson, (told) => self.postMessage({ told }));
  } catch (error) {
    self.postMessage({ failed: String(error) });
  }
};
