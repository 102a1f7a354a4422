// Consumer lag as the views show it. A lag is {value, markers, isIncomplete}, and its value is null if nothing is known.
// `markers` is the part of the value in partitions where only transaction markers are left.

import { h } from "./dom.js";
import { atLeast, t } from "./texts.js";

/** Returns the topics in which a group has offsets, also those whose lag is not known. */
export function topicsOf(group) {
  return [...new Set([...Object.keys(group.lag), ...group.incomplete])].sort();
}

/** Returns the lag of a group in some of its topics, or in all of them. */
export function lagOf(group, topics = topicsOf(group)) {
  const values = topics.filter((topic) => Object.hasOwn(group.lag, topic)).map((topic) => group.lag[topic]);
  const markers = topics.filter((topic) => Object.hasOwn(group.markers, topic)).reduce((sum, topic) => sum + group.markers[topic], 0);
  return { markers, value: values.length ? values.reduce((sum, each) => sum + each) : null, isIncomplete: topics.some((topic) => group.incomplete.includes(topic)) };
}

/** Shows a lag. `format` may put the number into a phrase. A lag without records is labelled, and is not shown as a warning. */
export function lagView({ value, markers, isIncomplete }, format = (shown) => shown) {
  const hasOnlyMarkers = value > 0 && markers === value;
  return h(
    "span",
    { class: value && !hasOnlyMarkers ? "warn" : null, title: markers > 0 ? t("lag.markers.what") : null },
    format(atLeast(value, isIncomplete)),
    hasOnlyMarkers && [" ", h("span", { class: "tag markers" }, t("lag.markers", { count: value }))],
  );
}

/** Explains transaction markers below a table, if one of its lags has them. */
export function markersHint(lags) {
  return h("div", null, lags.some((lag) => lag.markers > 0) && h("p", { class: "hint" }, t("lag.markers.what")));
}
