// Starts Python, imports the site's modules, and saves a compressed snapshot of its memory. A browser resumes from the snapshot,
// which takes a tenth of the time of a normal start.
//   node freeze.mjs SITE PROGRAM.zip

import fs from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";

const [site, program] = process.argv.slice(2).map((each) => path.resolve(each));
const { loadPyodide } = await import(pathToFileURL(path.join(site, "pyodide", "pyodide.mjs")).href);
const python = await loadPyodide({
  indexURL: `${path.join(site, "pyodide")}/`,
  _makeSnapshot: true,
  env: { PYTHONNODEBUGRANGES: "1" }, // Column positions for tracebacks would take a tenth of the memory.
});
python.unpackArchive(new Uint8Array(fs.readFileSync(program)), "zip", { extractDir: "/program" });
try {
  python.runPython(`
import sys
sys.path.insert(0, "/program")
from raftkafka.teaching.site.snapshot import freeze
freeze("/program")
`);
} catch (error) {
  // For an uncaught error, Node.js first prints Pyodide's minified source, which fills the pipe before the traceback.
  console.error(error.message);
  process.exit(1);
}
fs.writeFileSync(path.join(site, "python.gz"), gzipSync(python.makeMemorySnapshot(), { level: 9 }));
