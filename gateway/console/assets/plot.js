// Figures over time, drawn by uPlot.

import { html, useEffect, useRef, useState } from './third_party/htm-preact.js';
import { read } from './api.js';
import { clock } from './format.js';
import { POLL, useLoad } from './hooks.js';

const HOUR = 3_600_000;
const HEIGHT = 112;
// The time axis is no shorter, in milliseconds, however young the grid is.
const LEAST = 30_000;
const FONT = '11px Inter, system-ui, sans-serif';

/** The points of the last hour. Only new ones are fetched. */
export function useHistory() {
  return useLoad('history', async (had = []) => {
    const all = had.concat((await read(`history?after=${had.at(-1)?.at ?? 0}`)).points);
    return all.filter((p) => p.at > all.at(-1).at - HOUR);
  }, POLL).data ?? [];
}

/** The places of values without a neighbour, which no line would show. */
const lonely = ({ data: [, values] }) => [...values.keys()].filter((i) => values[i] != null && values[i - 1] == null && values[i + 1] == null);

function options(element, fields, format, binary, onCursor) {
  // The style sheet has the colours, which change with the theme.
  const colour = (property) => () => getComputedStyle(element)[property];
  const [first, second, rule] = ['color', 'outlineColor', 'borderTopColor'].map(colour);
  const axis = { stroke: second, font: FONT, ticks: { show: false } };
  const fade = (u) => {
    const gradient = u.ctx.createLinearGradient(0, 0, 0, HEIGHT * devicePixelRatio);
    gradient.addColorStop(0, first().replace(')', ', 0.28)'));
    gradient.addColorStop(1, first().replace(')', ', 0)'));
    return gradient;
  };
  const top = (max) => {
    if (binary) return 2 ** Math.ceil(Math.log2(max));
    const unit = 10 ** Math.floor(Math.log10(max));
    return unit * [1, 2, 3, 4, 6, 8, 10].find((n) => n * unit >= max);
  };
  return {
    width: element.clientWidth, height: HEIGHT, ms: 1, padding: [8, 0, 0, 2], legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: 'plots' } },
    scales: {
      x: { range: ({ data: [times] }) => (times.length ? [Math.min(times[0], times.at(-1) - LEAST), times.at(-1)] : [null, null]) },
      y: { range: (u, min, max) => [0, top(max * 1.05 || 2)] },
    },
    axes: [
      { ...axis, size: 20, space: 80, grid: { show: false }, values: (u, at, i, space, step) => at.map((t) => (u.valToPos(t, 'x') < 24 ? '' : clock(t).slice(0, step < 60_000 ? 8 : 5))) },
      { ...axis, side: 1, size: 54, grid: { stroke: rule, width: 1 }, splits: (u, i, min, max) => [0, max / 2, max], values: (u, at) => at.map((n) => (n ? format(n) : '0')) },
    ],
    series: [{}, ...fields.map((_, i) => (i ? { stroke: second, dash: [3, 3], points: { show: false } } : { stroke: first, fill: fade, width: 1.75, points: { show: false, filter: lonely, fill: first } }))],
    hooks: { setCursor: [(u) => onCursor(u.cursor.idx)] },
  };
}

/** A card with the latest value of one or two fields, or that under the pointer; series are {field: label}. */
export function Plot({ title, series, points, format, binary, hue, theme }) {
  const element = useRef();
  const plot = useRef();
  const [cursor, setCursor] = useState(null);
  const fields = Object.keys(series);
  const data = () => ['at', ...fields].map((field) => points.map((p) => p[field] ?? null));
  useEffect(() => {
    const box = element.current;
    const u = plot.current = new uPlot(options(box, fields, format, binary, setCursor), data(), box);
    const resized = new ResizeObserver(() => u.setSize({ width: box.clientWidth, height: HEIGHT }));
    resized.observe(box);
    return () => {
      resized.disconnect();
      u.destroy();
    };
  }, [theme]);
  useEffect(() => { plot.current.setData(data()); }, [points[0]?.at, points.at(-1)?.at]);
  const shown = points[cursor] ?? points.at(-1);
  return html`
    <div class="card plot ${hue}">
      <h3>${title}<time>${points[cursor] && clock(shown.at)}</time></h3>
      <p>${fields.map((field) => html`<span><b>${format(shown?.[field])}</b> ${series[field]}</span>`)}</p>
      <div class="canvas" ref=${element} role="img" aria-label="${title} over time" />
    </div>`;
}
