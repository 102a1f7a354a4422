// Consumer lag as the views show it. A lag is {value, isIncomplete}, and its value is null if nothing is known.

import { h } from "./dom.js";
import { atLeast } from "./texts.js";

/** Returns the topics in which a group has offsets, also those whose lag is not known. */
export function topicsOf(group) {
  return [...new Set([...Object.keys(group.lag), ...group.incomplete])].sort();
}

/** Returns the lag of a group in some of its topics, or in all of them. */
export function lagOf(group, topics = topicsOf(group)) {
  const values = topics.filter((topic) => Object.hasOwn(group.lag, topic)).map((topic) => group.lag[topic]);
  return { value: values.length ? values.reduce((sum, each) => sum + each) : null, isIncomplete: topics.some((topic) => group.incomplete.includes(topic)) };
}

export function lagView({ value, isIncomplete }) {
  return h("span", { class: value ? "warn" : null }, atLeast(value, isIncomplete));
}
