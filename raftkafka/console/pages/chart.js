// A line chart of the last few minutes.

import { afterFrame } from "./dom.js";
import { clock } from "./texts.js";
import uPlot from "./uplot/uPlot.esm.js";

const MIN_SPAN_S = 60; // Without a minimum, the first few seconds would be stretched over the whole width.

let kept = null; // {plot, theme}. Creating a plot takes as long as rendering a whole view, so one plot is reused.

/** Draws [seconds, value] points into a box. Drawing is deferred until after the next frame, so that it does not delay the rest of the view. */
export function chart(box, points) {
  if (!box.points) afterFrame(() => box.isConnected && draw(box));
  box.points = points;
}

function draw(box) {
  const { points } = box;
  box.points = null;
  const style = getComputedStyle(document.documentElement);
  const theme = document.documentElement.dataset.theme + matchMedia("(prefers-color-scheme: dark)").matches;
  const data = [points.map(([at]) => at), points.map(([, value]) => value)];
  if (kept?.theme === theme) {
    if (kept.plot.root.parentNode !== box) box.replaceChildren(kept.plot.root);
    if (box.clientWidth !== kept.plot.width) kept.plot.setSize({ width: box.clientWidth, height: box.clientHeight });
    kept.plot.setData(data);
    return;
  }
  kept?.plot.destroy();
  const quiet = style.getPropertyValue("--quiet");
  const grid = { stroke: style.getPropertyValue("--line"), width: 1 };
  const axis = { stroke: quiet, grid, ticks: grid, font: "11px system-ui" };
  const plot = new uPlot(
    {
      width: box.clientWidth,
      height: box.clientHeight,
      legend: { show: false },
      cursor: { show: false },
      scales: { x: { range: span }, y: { range: (_, low, high) => [0, Math.max(10, (high || 0) * 1.1)] } },
      axes: [{ ...axis, space: 70, values: (_, ticks) => ticks.map((at) => clock(at * 1000).slice(0, 8)) }, { ...axis, size: widthOfLabels, space: 30 }],
      series: [{}, { stroke: style.getPropertyValue("--accent"), width: 2, fill: `${style.getPropertyValue("--accent")}22` }],
    },
    data,
    box,
  );
  kept = { plot, theme };
}

/** Returns the width that an axis needs for its longest label and the tick. */
function widthOfLabels(_, labels) {
  return 20 + 7 * Math.max(4, ...(labels ?? []).map((label) => label.length));
}

/** Returns the time range from the first point to the last, at least one minute long. Without points it is the last minute. */
function span(_, first, last) {
  const end = last ?? Date.now() / 1000;
  return [Math.min(first ?? end, end - MIN_SPAN_S), end];
}
