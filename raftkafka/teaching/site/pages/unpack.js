// Downloads and decompresses a file for the main worker, which starts Python in the meantime.
//   in: the name of a file      out: its bytes, or { failed }

self.onmessage = async ({ data: name }) => {
  try {
    const response = await fetch(name);
    if (!response.ok) throw new Error(`${name}: ${response.status}`);
    const bytes = await new Response(response.body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
    self.postMessage(bytes, [bytes]);
  } catch (error) {
    self.postMessage({ failed: String(error) });
  }
};
