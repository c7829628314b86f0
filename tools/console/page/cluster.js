// The page Cluster: the verdict of `seam status`, the three tiers, the repairs and the bucket.

import { useReading } from './api.js';
import { Bucket } from './bucket.js';
import { bytes, count, duration, number, sum } from './format.js';
import { html, useRef } from './libraries.js';
import { Card, Figures, Live, Meter, Sentence, State, Trouble } from './parts.js';

/** The word and the tone of each state of health. */
export const VERDICTS = {
  healthy: ['Healthy', 'good'],
  healing: ['Healing', 'warn'],
  'needs-operator': ['Needs an operator', 'bad'],
  unknown: ['Unknown', 'none'],
};

function toneOf(state) {
  if (['leader', 'follower', 'answers', 'live'].includes(state)) return 'good';
  return ['no answer', 'dead', 'refused', 'disk failed'].includes(state) ? 'bad' : 'warn';
}

/** Repeats the survey. Only metad's leader lists the nodes, so `nodes` keeps its last list. */
export function useCluster(pauseMs) {
  const cluster = useReading('cluster', {}, pauseMs);
  const known = useRef({});
  const survey = cluster.value?.survey;
  if (survey?.nodes) known.current = { value: survey.nodes, taken: cluster.taken };
  const trouble = survey?.unknown && 'The console gets no list of nodes from metad.';
  return { ...cluster, nodes: { ...known.current, trouble } };
}

export function Cluster({ cluster }) {
  const [survey, nodes] = [cluster.value?.survey, cluster.nodes];
  return html`
    <${Live} reading=${cluster}>${({ reasons, omitted, bucket }) => html`
      <${Verdict} survey=${survey} reasons=${reasons} omitted=${omitted} />
      <${Repairs} survey=${survey} />
      ${bucket && html`
        <${Bucket} totals=${survey.bucket.total} aside=${bucket.url} loss=${bucket.loss} />`}
      <div class="pair">
        <${Peers} title="router" aside="serves the clients" peers=${routers(survey)} />
        <${Peers} title="metad" aside="places the segments" peers=${survey.metad} />
      </div>
      <${Card} title="segd" aside="stores the segments">
        <${Trouble} reading=${nodes} />
        <div class="zones ${nodes.trouble ? 'stale' : ''}">${zones(nodes.value ?? [])}</div>
      <//>`}
    <//>`;
}

function Verdict({ survey, reasons, omitted }) {
  const [word, tone] = VERDICTS[survey.state];
  const total = (figure) => bytes(sum(survey.nodes.map(figure)));
  return html`
    <header class="heading verdict">
      <div>
        <h1><${State} tone=${tone}>${word}<//></h1>
        <p class="muted"><${Sentence} text=${reasons.join('; ')} /></p>
      </div>
      ${survey.nodes && html`<${Figures} of=${[
        ['Ranges of topics and groups', number(survey.range_count)],
        ['Sealed copies', total((node) => node.copies.held_bytes)],
        ['Nodes write', `${total((node) => node.write_bytes_per_s)}/s`],
      ]} />`}
    </header>
    ${survey.findings.length > 0 && html`
      <ul class="card findings">
        ${survey.findings.map((finding) => html`<${Finding} ...${finding} />`)}
        ${omitted > 0 && html`
          <li><span /><p><code>seam status</code> lists ${count(omitted, 'more finding')}</p></li>`}
      </ul>`}`;
}

const TONES = { critical: 'bad', warning: 'warn', info: 'none' };

/** Only a critical consequence shows a remedy of its own: the way on if the cause stays. */
const Consequence = ({ code, severity, summary, remedy }) => html`
  <li>
    <${Sentence} text=${severity === 'critical' ? `${summary}; ${remedy}` : summary} />
    ${' '}<small>${code}</small>
  </li>`;

const Finding = ({ code, severity, summary, remedy, consequences }) => html`
  <li>
    <${State} tone=${TONES[severity]}>${severity}<//>
    <div>
      <p><b><${Sentence} text=${summary} /></b> <small>${code}</small></p>
      <p>Remedy: <${Sentence} text=${remedy} /></p>
      <ul class="muted">${consequences.map((it) => html`<${Consequence} ...${it} />`)}</ul>
    </div>
  </li>`;

function Repairs({ survey: { nodes, copies } }) {
  const filling = nodes?.filter((node) => node.copies.to_fill > 0) ?? [];
  const left = ({ bytes_left, seconds_left }) =>
    `${bytes(bytes_left)} to copy${seconds_left ? `, about ${duration(seconds_left * 1e6)}` : ''}`;
  return filling.length > 0 && html`
    <${Card} title="Repairs" aside=${left(copies)}>
      ${filling.map(({ name, copies }) => html`
        <div class="process" key=${name}>
          <b>${name}</b>
          <span class="muted">
            has ${number(copies.held - copies.to_fill)} of ${count(copies.held, 'segment')}
            ${' · '}${left(copies)}
          </span>
          <${Meter} tone="good" share=${1 - copies.to_fill / copies.held} />
        </div>`)}
    <//>`;
}

/** Gives the listed routers their loads, and adds the running ones that the client file lacks. */
function routers({ routers: listed, router_loads: loads }) {
  const unlisted = loads.filter(({ name }) => !listed.some((peer) => peer.name === name));
  return [...listed, ...unlisted.map(({ name, addr }) => ({ name, addr, state: 'live' }))]
    .map((peer) => ({ ...peer, load: loads.find(({ name }) => name === peer.name) }));
}

const RouterLoad = ({ zone, write_bytes_per_s, read_bytes_per_s, busy_connections }) => html`
  <small class="router-load">
    Zone ${zone} · writes ${bytes(write_bytes_per_s)}/s · reads ${bytes(read_bytes_per_s)}/s
    ${' · '}${count(busy_connections, 'busy connection')}
  </small>`;

const Peers = ({ title, aside, peers }) => html`
  <${Card} title=${title} aside=${aside}>
    ${peers.map(({ name, addr, state, load }) => html`
      <div class="process">
        <span><b>${name}</b> <span class="muted address">${addr}</span></span>
        <${State} tone=${toneOf(state)}>${state}<//>
        ${load && html`<${RouterLoad} ...${load} />`}
      </div>`)}
    ${peers.length === 0 && html`<p class="muted">The client file names none.</p>`}
  <//>`;

const zones = (nodes) => [...new Set(nodes.map((node) => node.zone))].sort().map((zone) => html`
  <div class="zone">
    <h3>${zone ? `Zone ${zone}` : 'No zone'}</h3>
    ${nodes.filter((node) => node.zone === zone).map((node) => html`<${Node} node=${node} />`)}
  </div>`);

function Node({ node }) {
  const { level, total_bytes } = node.space;
  const state = (node.refused && 'refused') || (node.disk_failed && 'disk failed') || node.state;
  const free = `${bytes(node.free_bytes)} free${level === 'ok' ? '' : ` (${level})`}`;
  return html`
    <div class="process node">
      <span title=${node.host && `Host ${node.host}`}>
        <b>${node.name}</b> <span class="muted address">${node.addr}</span>
      </span>
      <${State} tone=${toneOf(state)}>${state}<//>
      <${Meter} share=${1 - node.free_bytes / total_bytes}
        tone=${{ low: 'warn', full: 'bad' }[level]} />
      <small>${number(node.replicas)} open, ${number(node.copies.held)} sealed</small>
      <small>${total_bytes ? `${free} of ${bytes(total_bytes)}` : 'disk unknown'}</small>
      ${node.load && html`
        <${Meter} share=${node.load.busy_percent / 100}
          tone=${node.load.saturated ? 'warn' : 'good'} />
        <small>load ${bytes(node.load.bytes_per_s)}/s</small>
        <small>${node.load.busy_percent} % busy${node.load.saturated ? ', saturated' : ''}</small>`}
    </div>`;
}
