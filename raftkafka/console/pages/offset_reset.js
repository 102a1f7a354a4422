// The dialog that resets the offsets of a consumer group. Apply commits exactly the offsets that Preview has shown.

import { tool, withInput } from "./commands.js";
import { openDialog, wholeNumber } from "./dialogs.js";
import { h } from "./dom.js";
import { partitionsOf } from "./health.js";
import { note, partitionLink, table } from "./parts.js";
import { post } from "./server.js";
import { known, number, t } from "./texts.js";

const RESETS = ["to-earliest", "to-latest", "to-offset", "shift-by", "to-datetime", "by-duration"];
const EXAMPLES = { "to-offset": () => "0", "shift-by": () => "-10", "to-datetime": () => new Date().toISOString(), "by-duration": () => "PT10M" };

/** Opens the dialog for all topics of a group, or for the partition in `only`. */
export function resetOffsets(name, group, done, only) {
  const topics = [...new Set(group.partitions.map((each) => each.topic))];
  const indexesOf = (topic) => partitionsOf(topic).map((each) => each.index);
  let plan = null;
  let edits = 0;
  const body = ({ to, value, topic, partitions }) => ({ group: name, to, value, topic, partitions });
  const scope = ({ topic, partitions }) => (!topic ? "--all-topics" : ["--topic", partitions.length === indexesOf(topic).length ? topic : `${topic}:${partitions}`]);
  const lacksPartitions = (values) => values.topic && !values.partitions.length;
  const resetCommand = (...words) => tool("kafka-consumer-groups", "--reset-offsets", ["--group", name], ...words);
  const previewCommand = (values) => resetCommand(scope(values), values.to in EXAMPLES ? [`--${values.to}`, values.value] : `--${values.to}`, "--dry-run");
  // The options of the preview would give other offsets once the logs have grown or time has passed.
  const applyCommand = () => plan.length > 0 && withInput(plan.map((each) => `${each.topic},${each.partition},${each.to}`), resetCommand(["--from-file", "/dev/stdin"], "--execute"));
  const columns = [
    [t("topics.partition"), (each) => partitionLink(each.topic, each.partition)],
    [t("groups.now"), (each) => known(each.from), "number"],
    [t("groups.then"), (each) => number(each.to), "number"],
  ];
  openDialog({
    title: t("groups.reset"),
    values: { to: RESETS[0], value: "", topic: only?.topic ?? "", partitions: only ? [only.partition] : [] },
    onChange: () => {
      plan = null;
      edits += 1;
    },
    describe: (form) => {
      const { values } = form;
      const format = values.to === "to-offset" || values.to === "shift-by" ? wholeNumber({ negative: values.to === "shift-by" }) : { required: true };
      return [
        h("div", { class: "pair" }, form.select(t("groups.to"), "to", RESETS.map((each) => [each, t(`groups.reset.${each}`)]), (to) => (values.value = EXAMPLES[to]?.() ?? "")), values.to in EXAMPLES && form.input(t("settings.value"), "value", format)),
        form.select(t("topics.topic"), "topic", [["", t("groups.allTopics")], ...topics], (topic) => (values.partitions = indexesOf(topic))),
        values.topic && form.checkboxes(t("topics.partitions"), "partitions", indexesOf(values.topic)),
        plan && table(columns, plan),
        h("p", { class: "quiet" }, t(plan ? "groups.confirm" : "groups.dryRun")),
      ];
    },
    equivalent: (values) => (plan ? applyCommand() : !lacksPartitions(values) && previewCommand(values)),
    secondary: {
      button: t("groups.preview"),
      act: async (values) => {
        if (lacksPartitions(values)) throw new Error(t("groups.selectPartition"));
        const own = edits;
        const response = await post("api/groups/reset", body(values));
        if (own === edits) plan = response.plan;
      },
    },
    button: t("groups.apply"),
    isReady: () => plan !== null,
    act: async (values) => {
      await post("api/groups/reset", { ...body(values), plan, execute: true });
      note(t("groups.wasReset", { group: name }));
      done();
    },
  });
}
