// Draws figures over time with uPlot, and marks moments above them with links.

import { clock, percent } from './format.js';
import { html, uPlot, useEffect, useRef, useState } from './libraries.js';
import { useWidth } from './parts.js';

const HEIGHT_PX = 170;
const AXIS_PX = 60;

/** uPlot calls the result at each drawing, so the chart follows the theme. */
const colour = (name) => () => getComputedStyle(document.body).getPropertyValue(name);

/** Returns a round number above `peak`, so that the scale changes seldom. */
function ceiling(peak) {
  const least = Math.max(peak * 1.05, 4);
  const power = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= least) * power;
}

/** `props` is a ref to the chart's latest properties. */
function options(props, width, onPoint) {
  const font = `11px ${getComputedStyle(document.body).fontFamily}`;
  const axis = { stroke: colour('--muted'), font, ticks: { show: false } };
  const top = () => ceiling(props.current.peak);
  const { series, format } = props.current;
  const paths = uPlot.paths.bars({ size: [0.62, 6], radius: 0.5 });
  // A value between two gaps makes no line, so it gets a dot.
  const lone = ({ data }, at) => [...data[at].keys()]
    .filter((index) => (data[at][index - 1] ?? data[at][index + 1] ?? null) === null);
  const bars = { fill: colour('--follower'), width: 0, paths, points: { show: false } };
  const line = { stroke: colour('--accent'), width: 1.75, points: { show: false, filter: lone } };
  if (series.length === 1) line.fill = colour('--wash');
  return {
    width,
    height: HEIGHT_PX,
    padding: [8, 0, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: false } },
    hooks: { setCursor: [(plot) => onPoint(plot.cursor.idx)] },
    scales: {
      x: { range: () => [props.current.from, props.current.to] },
      y: { range: () => [0, top()] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 100,
        grid: { show: false },
        values: (plot, times) => times.map((at) =>
          (plot.valToPos(at, 'x') < width - AXIS_PX - 28 ? clock(at * 1000) : '')),
      },
      {
        ...axis,
        size: AXIS_PX,
        grid: { stroke: colour('--line'), width: 1 },
        splits: () => [0, top() / 2, top()],
        values: (_, values) => values.map((value) => (value ? format(value) : '0')),
      },
    ],
    series: [{}, ...series.map((it) => (it.bars ? bars : line))],
  };
}

/**
 * Shows each of `series` at `times`, between the Unix seconds `from` and `to`, on a scale that
 * holds `peak`. A value of null is a gap.
 */
export function Chart(props) {
  const { times, series, from, to, format, marks = [] } = props;
  const [element, width] = useWidth();
  const [pointed, setPointed] = useState(null);
  const [latest, plot] = [useRef(), useRef()];
  latest.current = props;
  const data = [times, ...series.map((it) => it.values)];
  useEffect(() => {
    plot.current = width ? new uPlot(options(latest, width, setPointed), data, element.current)
      : null;
    return () => plot.current?.destroy();
  }, [width]);
  useEffect(() => plot.current?.setData(data), [series]);
  const readout = times[pointed] && series.filter((it) => it.values[pointed] !== null)
    .map((it) => ` · ${it.label} ${format(it.values[pointed])}`);
  return html`
    <div class="chart">
      <small>${readout && [clock(times[pointed] * 1000), readout]}</small>
      <div class="marks" style=${{ marginLeft: `${AXIS_PX}px` }}>
        ${marks.map(({ at, href, label }) => html`
          <a key=${href} href=${href} title=${label} aria-label=${label}
            style=${{ left: percent((at - from) / (to - from)) }}><span class="diamond" /></a>`)}
      </div>
      <div ref=${element} role="img" aria-label="The ${series[0].label} over time"
        style=${{ height: `${HEIGHT_PX}px` }} />
    </div>`;
}
