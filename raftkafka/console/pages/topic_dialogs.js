// The dialogs that change a topic or one of its partitions.

import { tool, topicCommand, withInput } from "./commands.js";
import { openDialog, wholeNumber } from "./dialogs.js";
import { h } from "./dom.js";
import { partitionsOf } from "./health.js";
import { note } from "./parts.js";
import { live, post } from "./server.js";
import { t } from "./texts.js";

const ALL_RECORDS = "-1";
const COMMON_CONFIGS = ["cleanup.policy", "compression.type", "delete.retention.ms", "max.message.bytes", "message.timestamp.type", "min.compaction.lag.ms", "min.insync.replicas", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms", "unclean.leader.election.enable"];

export function createTopic() {
  const configsOf = (values) => values.configs.filter((each) => each.name.trim()).map((each) => [each.name.trim(), each.value.trim()]);
  const optional = { ...wholeNumber({ required: false }), placeholder: t("topics.brokerDefault") };
  openDialog({
    title: t("topics.create"),
    values: { name: "", partitions: "3", replicas: String(Math.min(3, live.nodes?.nodes.filter((node) => node.state === "up").length ?? 0) || ""), configs: [] },
    button: t("topics.create"),
    describe: (form) => [form.input(t("topics.topic"), "name", { autofocus: true, required: true }), h("div", { class: "pair" }, form.input(t("topics.partitions"), "partitions", optional), form.input(t("topics.replicas"), "replicas", optional)), configFields(form)],
    equivalent: (values) => tool("kafka-topics", "--create", ["--topic", values.name], values.partitions && ["--partitions", values.partitions], values.replicas && ["--replication-factor", values.replicas], ...configsOf(values).map((pair) => ["--config", pair.join("=")])),
    act: async (values) => {
      await post("api/topics/create", { name: values.name, partitions: values.partitions || -1, replicationFactor: values.replicas || -1, settings: Object.fromEntries(configsOf(values)) });
      location.hash = `#/topics/${encodeURIComponent(values.name)}`;
    },
  });
}

function configFields(form) {
  return [
    h("datalist", { id: "topic-configs" }, COMMON_CONFIGS.map((name) => h("option", { value: name }))),
    form.namedValues(t("topics.addConfig"), "configs", { name: { placeholder: t("settings.config"), list: "topic-configs", required: true }, value: { placeholder: t("settings.value"), required: true } }),
  ];
}

export function addPartitions(name) {
  openDialog({
    title: t("topics.enlarge"),
    values: { partitions: String(partitionsOf(name).length + 1) },
    button: t("topics.enlarge"),
    describe: (form) => [h("p", { class: "quiet" }, t("topics.enlarge.what")), form.input(t("topics.newCount"), "partitions", { ...wholeNumber(), autofocus: true })],
    equivalent: (values) => topicCommand("--alter", name, ["--partitions", values.partitions]),
    act: (values) => post("api/topics/enlarge", { name, partitions: values.partitions }),
  });
}

export function deleteTopic(name) {
  openDialog({
    title: t("topics.delete"),
    values: { repeated: "" },
    button: t("topics.delete"),
    dangerous: true,
    describe: (form) => [h("p", null, t("topics.delete.what", { name })), form.input(t("topics.repeat"), "repeated", { autofocus: true })],
    isReady: (values) => values.repeated === name,
    equivalent: () => topicCommand("--delete", name),
    act: async (values) => {
      await post("api/topics/delete", { name, repeated: values.repeated });
      location.hash = "#/topics";
      note(t("topics.deleted", { name }));
    },
  });
}

export function deleteRecords(name, done) {
  const all = partitionsOf(name).map((each) => each.index);
  const request = (values) => ({ name, partitions: values.partition === "all" ? all : [Number(values.partition)], offset: values.extent === "all" ? ALL_RECORDS : values.offset });
  openDialog({
    title: t("records.delete"),
    values: { partition: "all", extent: "before", offset: "" },
    button: t("records.delete"),
    dangerous: true,
    describe: (form) => [
      h("p", null, t("records.delete.what")),
      form.select(t("topics.partition"), "partition", [["all", t("messages.everywhere")], ...all]),
      form.select(t("topics.records"), "extent", [["before", t("records.before")], ["all", t("records.all")]]),
      form.values.extent === "before" && form.input(t("records.offset"), "offset", wholeNumber()),
    ],
    equivalent: (values) => {
      const { partitions, offset } = request(values);
      const entries = partitions.map((index) => `{"topic":"${name}","partition":${index},"offset":${offset.replace(/^0+(?=\d)/, "")}}`);
      return withInput([`{"version":1,"partitions":[${entries}]}`], tool("kafka-delete-records", ["--offset-json-file", "/dev/stdin"]));
    },
    act: async (values) => {
      await post("api/topics/delete-records", request(values));
      note(t("records.deleted"));
      done();
    },
  });
}

function reassignCommand(mode, { topic, index }, replicas) {
  const plan = JSON.stringify({ version: 1, partitions: [{ topic, partition: index, replicas }] });
  return withInput([plan], tool("kafka-reassign-partitions", ...mode, ["--reassignment-json-file", "/dev/stdin"]));
}

export function reassign(partition, done) {
  const brokers = live.nodes.nodes.filter((node) => !node.roles.length || node.roles.includes("broker")).map((node) => node.id);
  openDialog({
    title: t("reassign.title", { partition: `${partition.topic}-${partition.index}` }),
    values: { replicas: partition.replicas },
    button: t("reassign.do"),
    describe: (form) => [
      h("p", { class: "quiet" }, t("reassign.what")),
      form.checkboxes(t("reassign.replicas"), "replicas", [...new Set([...brokers, ...partition.replicas])], (id) => t("brokers.title", { id })),
      h("p", null, `${partition.replicas.join(", ")} → ${form.values.replicas.join(", ")}`),
    ],
    isReady: (values) => values.replicas.length > 0,
    equivalent: (values) => values.replicas.length > 0 && reassignCommand(["--execute", "--additional"], partition, values.replicas),
    act: async (values) => {
      await post("api/topics/reassign", { name: partition.topic, partition: partition.index, replicas: values.replicas });
      done();
    },
  });
}

export function cancelReassignment(partition, done) {
  openDialog({
    title: t("reassign.cancel"),
    button: t("reassign.cancel"),
    describe: () => h("p", null, t("reassign.cancel.what")),
    equivalent: () => reassignCommand(["--cancel", "--preserve-throttles"], partition, partition.replicas),
    act: async () => {
      await post("api/topics/reassign", { name: partition.topic, partition: partition.index, cancel: true });
      done();
    },
  });
}

/** Opens a dialog that moves the leadership of a partition to another in-sync replica. */
export function moveLeader({ topic, index, leader, isr }) {
  const others = isr.filter((id) => id !== leader);
  if (!others.length) return note(t("lead.nobody"), "bad");
  return openDialog({
    title: t("lead.title", { partition: `${topic}-${index}` }),
    values: { node: others[0] },
    button: t("lead.move"),
    describe: (form) => form.select(t("lead.which"), "node", others.map((id) => [id, t("node.title", { id })])),
    act: (values) => post("api/lead", { topic, partition: index, node: Number(values.node) }),
  });
}
