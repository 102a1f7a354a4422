// The terminal commands that the page shows beside its actions. Each one can be pasted into a shell as it is.
//
// Invariant: a command affects exactly what its button does. If a tool cannot express that, the command is null and is not shown.

import { h } from "./dom.js";
import { attempt, note } from "./parts.js";
import { live, session } from "./server.js";
import { t } from "./texts.js";

const COPY = h("svg", { viewBox: "0 0 16 16", width: 14, height: 14, fill: "none", stroke: "currentColor", "aria-hidden": "true" }, h("rect", { x: 5.5, y: 5.5, width: 9, height: 9, rx: 1.5 }), h("path", { d: "M3 10.5h-.5a1 1 0 0 1-1-1v-7a1 1 0 0 1 1-1h7a1 1 0 0 1 1 1V3" }));

/** Shows a command with a copy button. */
export function command(text) {
  if (!text) return null;
  const copy = () =>
    attempt(async () => {
      await navigator.clipboard.writeText(text);
      note(t("shell.copied"));
    });
  const words = text.split(/(?<= )(--[\w-]+)/).map((part, index) => (index % 2 ? h("span", { class: "nowrap" }, part) : part));
  // Browsers offer the clipboard only to pages from this machine or over HTTPS.
  return h("p", { class: "command" }, h("code", null, words), navigator.clipboard && h("button", { type: "button", class: "quiet", title: t("shell.copy"), "aria-label": t("shell.copy"), onclick: copy }, COPY));
}

/** Returns the command line of a Kafka tool for this cluster. A word is a string or an [option, value] pair, and false is omitted. */
export function tool(name, ...words) {
  return line(session.tools ? `${session.tools}${name}.sh` : `${session.program} ${name}`, [...connection(), ...words]);
}

/** Returns the kafka-topics command line for one existing topic. The tool reads the name as a regular expression. */
export function topicCommand(mode, topic, ...words) {
  return tool("kafka-topics", mode, ["--topic", topic.replaceAll(".", "\\.")], ...words);
}

/** Returns the command line of `raftkafka balance` for this cluster. */
export function balanceCommand() {
  return line(`${session.program} balance`, connection());
}

/** Returns a `raftkafka cluster` command line for this cluster. */
export function clusterCommand(verb, ...words) {
  return line(`${session.program} cluster ${verb}`, [session.cluster !== "dev" && ["--name", session.cluster], ...words]);
}

/** Returns a command line that gives a tool the lines of its input file, which the tool must read from /dev/stdin. */
export function withInput(lines, commandLine) {
  return commandLine && `printf '%s\\n' ${lines.map(quoted).join(" ")} | ${commandLine}`;
}

/** Returns the kafka-configs command line that sets one config. */
export function setConfigCommand(entity, name, value) {
  if (!/[[\]]/.test(value)) return tool("kafka-configs", "--alter", ...entity, ["--add-config", `${name}=${/[,=]/.test(value) ? `[${value}]` : value}`]);
  // --add-config removes all square brackets, so such a value needs a properties file.
  const escaped = value.replace(/\\|[^ -~]/g, (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return withInput([`${name}=${escaped}`], tool("kafka-configs", "--alter", ...entity, ["--add-config-file", "/dev/stdin"]));
}

function connection() {
  const address = live.nodes?.nodes.find((node) => node.state === "up")?.address ?? session.bootstrap;
  return [["--bootstrap-server", address], session.commandConfig && ["--command-config", session.commandConfig]];
}

function line(program, words) {
  if (words.flat().some((word) => String(word).includes("\0"))) return null; // A shell drops this character, which gives another name.
  // Without the equals sign, a value that begins with a hyphen would be read as an option.
  const option = ([name, value]) => `${name}${/^-\D/.test(value) ? "=" : " "}${quoted(value)}`;
  return [program, ...words.filter(Boolean).map((word) => (Array.isArray(word) ? option(word) : quoted(word)))].join(" ");
}

/** Quotes a word for a POSIX shell. A terminal would act on a pasted control character, so printf writes those. */
function quoted(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  const octal = (text) => [...new TextEncoder().encode(text)].map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `'${String(word).replaceAll("'", "'\\''").replace(/(?:(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+/gu, (run) => `'"$(printf '${octal(run)}')"'`)}'`;
}
