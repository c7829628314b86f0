// Draws one range. Each node is a lane, and each segment a column with a cell on each of its nodes.
// A thread joins the primaries. A segment keeps its element for life, so at a roll the browser
// shrinks the old head into the chain and widens the successor.

import { bytes, count, duration, link, number, percent } from './format.js';
import { html, useRef } from './libraries.js';
import { Notice, useWidth } from './parts.js';

const GAP_PX = 16;
const MAX_LANES = 14;
const GAUGE_LIFE_MS = 3000;
const AMOUNTS = {
  bytes,
  records: (records) => count(records, 'record'),
  millis: (ms) => duration(ms * 1000),
};

/** The bucket is drawn like a node, in the last lane. */
const BUCKET = Infinity;
const laneName = (node) => (node === BUCKET ? 'bucket' : `segd-${node}`);

/** Returns the places that should have a segment, each with the condition of its copy. */
function holders({ copies, replicas, object }) {
  if (object) {
    const condition = object.is_bad ? 'damaged' : 'confirmed';
    return [...copies.holders, { node: BUCKET, condition }];
  }
  if (copies.holders.length) return copies.holders;
  return replicas.map((node) => ({ node, condition: 'unknown' }));
}

/** Returns the lane through which the thread runs: the primary's, until only the bucket is left. */
const leader = (segment) =>
  (segment?.object && !segment.copies.holders.length ? BUCKET : segment?.replicas[0]);

/** Returns the columns from right to left, up to one that lies outside the picture. */
function arrange(range, head, width) {
  const small = width < 600 ? 22 : 34;
  const candidate = (state) => range.segments.findLast((it) =>
    it.state === state && it.prior === (head?.id ?? null));
  const columns = [];
  let right = width;
  const add = (segment, size) => {
    if (segment) columns.push({ segment, left: right - size, size });
    right -= size + GAP_PX;
  };
  add(candidate('ready') ?? candidate('planned'), Math.max(44, Math.round(width * 0.09)));
  add(head, Math.max(150, Math.round(width * 0.42)));
  for (const segment of range.segments.filter((it) => it.state === 'sealed').reverse()) {
    if (right > -small - GAP_PX) add(segment, small);
  }
  return columns;
}

const nodesOf = (segments) => new Set(segments.flatMap(holders).map((holder) => holder.node));

export function Chain({ topic, range, gauge: newest, stale, compact }) {
  const [element, width] = useWidth();
  const head = range.segments.find((segment) => segment.state === 'open');
  const columns = arrange(range, head, width);
  const drawn = () => nodesOf(columns.map((column) => column.segment));
  while (columns.length > 2 && drawn().size > MAX_LANES) columns.pop();
  // The lanes of older segments stay if they fit, so that the picture keeps its height.
  const listed = nodesOf(range.segments);
  const lanes = [...(listed.size > MAX_LANES ? drawn() : listed)].sort((a, b) => a - b);
  const lanePx = compact ? 18 : 28;
  const middle = (node) => (lanes.includes(node) ? (lanes.indexOf(node) + 0.5) * lanePx : null);
  const gauge = useGauge(head, newest);
  const fill = { used: gauge?.used / gauge?.hard_cap, soft: gauge?.soft_mark / gauge?.hard_cap };
  const merge = range.merge ? ` · ${range.merge}` : '';
  columns.reverse();
  return html`
    <div class="range ${stale ? 'stale' : ''}">
      <header>
        <h3>Range ${range.index}</h3>
        <span class="muted">${caption(head, gauge)}${compacted(range.compaction)}${merge}</span>
      </header>
      <${Notice} text=${range.stuck ?? range.unserved} />
      <${Notice} text=${range.compaction?.failure
        && `The last compaction failed: ${range.compaction.failure}`} />
      <div class="chain" style=${{ '--lane': `${lanePx}px`, '--lanes': String(lanes.length) }}>
        <div class="names">${lanes.map((node) => html`<div>${laneName(node)}</div>`)}</div>
        <div class="track" ref=${element}>
          ${width > 0 && columns.map((column, at) => html`
            <${Column} key=${column.segment.id} ...${column} middle=${middle}
              prior=${columns[at - 1]?.segment} fill=${column.segment === head && fill}
              href=${link('roll', { topic, range: range.index, segment: column.segment.id })} />`)}
        </div>
      </div>
    </div>`;
}

/** Returns the gauge of `head`. Around a roll, metad and the router may name different heads. */
function useGauge(head, newest) {
  const last = useRef({});
  if (head && newest?.segment === head.id) last.current = { gauge: newest, at: Date.now() };
  const { gauge, at } = last.current;
  if (!gauge || Date.now() - at > GAUGE_LIFE_MS) return null;
  return gauge.segment === head?.id ? gauge : { ...gauge, used: 0 };
}

function caption(head, gauge) {
  if (!head) return 'metad prepares the first segment';
  if (head.recovery) return `segd-${head.recovery.agent} recovers the head`;
  if (!gauge) return "the head's size is unknown";
  const amount = AMOUNTS[gauge.unit];
  return `head at ${amount(gauge.used)} of ${amount(gauge.hard_cap)}`;
}

function compacted(state) {
  if (!state) return '';
  const next = state.running == null ? state.waits : `a compaction is at ${state.running} %`;
  return ` · compacted below offset ${number(state.clean)}${next ? ` · ${next}` : ''}`;
}

function Column({ segment, prior, left, size, middle, fill, href }) {
  const [{ id, state }, primary] = [segment, leader(segment)];
  const isSealed = state === 'sealed';
  const [from, to] = [middle(leader(prior)), middle(primary)];
  const label = { open: `${id} · head`, sealed: id > 9999 ? `…${String(id).slice(-3)}` : id };
  return html`
    <a class="segment ${state}" href=${isSealed ? href : null} title=${describe(segment)}
      data-id=${id} tabindex=${left < 0 ? -1 : null}
      style=${{ left: `${left}px`, width: `${size}px` }}>
      <svg class="thread" width=${GAP_PX} height="1" aria-hidden="true">
        ${from && to && html`<path d="M0 ${from}C${GAP_PX} ${from} 0 ${to} ${GAP_PX} ${to}" />`}
      </svg>
      ${holders(segment).map(({ node, condition }) => html`
        <span key=${node} class="cell ${condition} ${node === primary ? 'leads' : ''}"
          style=${{ top: `${middle(node)}px` }}>
          <i style=${{ width: percent(isSealed ? 1 : fill.used) }} />
        </span>`)}
      ${fill.soft < 1 && html`
        <span class="limit soft" style=${{ left: percent(fill.soft) }}><b>soft mark</b></span>`}
      ${fill && html`<span class="limit hard"><b>hard cap</b></span>`}
      <span class="label">${label[state] ?? state}</span>
    </a>`;
}

function describe(segment) {
  const { id, state, start, end } = segment;
  return [
    `Segment ${id}, ${state}${segment.is_merged ? ', merged from smaller ones' : ''}`,
    start !== null && `from offset ${number(start)}`,
    end !== null && `${count(end - start, 'record')}, ${bytes(segment.bytes)}`,
    ...holders(segment).map(({ node, condition }) => `${laneName(node)}: ${condition}`),
  ].filter(Boolean).join('\n');
}

const SAMPLES = [
  ['sealed', 'leads', 'sealed'],
  ['open', 'leads', "the head's primary"],
  ['open', '', 'follower'],
  ['ready', '', 'ready successor'],
  ['sealed', 'missing', 'lacking copy'],
];

export const Legend = () => html`
  <p class="legend">
    ${SAMPLES.map(([state, kind, text]) => html`
      <span class=${state}><span class="cell ${kind}"><i /></span>${text}</span>`)}
    <span><span class="diamond" />roll</span>
  </p>`;
