// The lag of groups over time. Kafka keeps no history, so this is what the open tab has seen.

import { svg } from "./dom.js";
import { number } from "./format.js";

const SAMPLES_MAX = 300;
const GROUPS_MAX = 200;
const SPAN_MIN_MS = 20_000;
const [HEIGHT, TOP, BOTTOM, MARGIN, DIGIT_WIDTH] = [190, 18, 160, 20, 8];

const history = new Map();

/** Add a sample, and return all [time, lag] of the group. */
export function noteLag(group, lag) {
  const samples = history.get(group) ?? [];
  if (lag != null) samples.push([Date.now(), lag]);
  if (samples.length > SAMPLES_MAX) samples.shift();
  history.delete(group); // so that the least recently seen group comes first
  history.set(group, samples);
  if (history.size > GROUPS_MAX) history.delete(history.keys().next().value);
  return samples;
}

export function lagPlot(samples) {
  const [lastMs, lastLag] = samples.at(-1);
  const firstMs = Math.min(samples[0][0], lastMs - SPAN_MIN_MS);
  const half = Math.max(1, ...samples.map(([, lag]) => lag / 2));
  const magnitude = 10 ** Math.floor(Math.log10(half));
  const step = Math.ceil(half / magnitude) * magnitude;
  // One unit is one pixel, so that the labels have the same size in any window.
  const width = document.querySelector("main header").clientWidth;
  const [left, right] = [MARGIN + DIGIT_WIDTH * number(2 * step).length, width - MARGIN];
  const x = (ms) => left + ((right - left) * (ms - firstMs)) / (lastMs - firstMs);
  const y = (lag) => BOTTOM - ((BOTTOM - TOP) * lag) / (2 * step);
  const points = samples.map(([ms, lag]) => `${x(ms)},${y(lag)}`).join(" ");
  const clock = (ms, anchor) =>
    svg("text", { x: x(ms), y: BOTTOM + 20, "text-anchor": anchor }, new Date(ms).toTimeString().slice(0, 8));
  const label = `Lag over time, from ${samples[0][1]} to ${lastLag}`;
  return svg("svg", { class: "card plot", viewBox: `0 0 ${width} ${HEIGHT}`, role: "img", "aria-label": label },
    [0, step, 2 * step].map((lag) => [
      svg("line", { x1: left, x2: right, y1: y(lag), y2: y(lag) }),
      svg("text", { x: left - 8, y: y(lag) + 4, "text-anchor": "end" }, number(lag)),
    ]),
    svg("polygon", { points: `${x(samples[0][0])},${BOTTOM} ${points} ${right},${BOTTOM}` }),
    svg("polyline", { points }),
    svg("circle", { cx: right, cy: y(lastLag), r: 4 }),
    clock(firstMs, "start"),
    clock(lastMs, "end"));
}
