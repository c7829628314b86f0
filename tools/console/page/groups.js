// The pages about consumer groups. The cluster keeps no history of lag, so the browser collects it.

import { DeleteGroup, ResetGroup } from './actions.js';
import { useReading } from './api.js';
import { Chart } from './chart.js';
import { count, link, number, sum } from './format.js';
import { html } from './libraries.js';
import { Card, Empty, Figures, Heading, Live, NameFilter, Notice, Pager, Table } from './parts.js';

const HISTORY_S = 900;
/** The chart leaves a gap where nobody has looked for this long. */
const GAP_S = 60;
const RANGES_PAGE = 64;
/** Pairs of Unix seconds and lag, by group. */
const histories = new Map();

const rangesOf = (group) =>
  group.topics.flatMap(({ topic, ranges }) => ranges.map((range) => ({ topic, ...range })));
const protocolOf = ({ kafka_protocol_type: type }) => (type ? `Kafka (${type})` : 'Native');
const compact = new Intl.NumberFormat('en-US', { notation: 'compact' }).format;

/** Returns `null` if all `ranges` belong to deleted topics, which have no lag. */
function lagOf(ranges) {
  const known = ranges.filter((range) => range.lag !== null);
  return ranges.length && !known.length ? null : sum(known.map((range) => range.lag));
}

/** Names the open transactions at which the group's readers wait, if there are any. */
function waitOf(group) {
  const blocked = rangesOf(group).filter((range) => range.blocked_at != null);
  const named = blocked.map((range) => range.blocked_by);
  if (group.has_pending_offsets) named.push(group.pending_by);
  const ids = [...new Set(named.map((id) => id ?? 'an unknown producer'))];
  return ids.length > 0 && `Readers wait for the open transactions of ${ids.join(', ')}.`;
}

/** Adds the group's lag to its history unless the reading is there already. Returns the history. */
function remember(group, takenMs) {
  const at = takenMs / 1000;
  const history = (histories.get(group.name) ?? []).filter(([then]) => then > at - HISTORY_S);
  const pause = at - (history.at(-1)?.[0] ?? 0);
  if (history.length && pause > GAP_S) history.push([at - 1, null]);
  if (pause > 1) history.push([at, lagOf(rangesOf(group))]);
  histories.set(group.name, history);
  return history;
}

export function Groups({ place: { filter, first = 0 } }) {
  const reading = useReading('groups', { filter, first }, 2000);
  const row = (group) => {
    const name = html`<a href=${link('group', { group: group.name })}>${group.name}</a>`;
    if (group.trouble) return [name, '–', group.trouble, '–', '–'];
    remember(group, reading.taken);
    const topics = group.topics.map((it) => it.topic).join(', ');
    return [name, protocolOf(group), topics, group.members.length, number(lagOf(rangesOf(group)))];
  };
  const unreadable = reading.value?.unreadable;
  const none = filter ? html`<${Empty} title="No group matches">Shorten the filter.<//>` : html`
    <${Empty} title="No groups yet" command="seam consume events --group readers">
      The members of a group share a topic's ranges. The first member creates the group.
    <//>`;
  return html`
    <${Heading} title="Groups" about=${reading.value && count(reading.value.total, 'group')}>
      <${NameFilter} page="groups" filter=${filter} />
    <//>
    <${Notice} text=${unreadable > 0 && `The list lacks ${count(unreadable, 'group')}, because the `
      + 'nodes that store the names do not answer. The page Cluster says why.'} />
    <${Live} reading=${reading}>${({ total, page, groups }) => (!total ? !unreadable && none : html`
      <${Card}>
        <${Table} heads=${['Group', 'Protocol', 'Topics', 'Members', 'Lag']} words=${3}
          rows=${groups.map(row)} />
      <//>
      <${Pager} first=${Number(first)} size=${page} total=${total}
        to=${(first) => link('groups', { filter, first })} />`)}
    <//>`;
}

export function Group({ place: { group: name, first = 0 } }) {
  const reading = useReading('group', { group: name });
  const group = reading.value;
  const about = group && [protocolOf(group), group.assignor && `assignor ${group.assignor}`,
    `generation ${group.generation}`].filter(Boolean).join(' · ');
  const deleted = group?.topics.filter(({ ranges }) => lagOf(ranges) === null) ?? [];
  return html`
    <${Heading} title=${reading.trouble && !group ? 'Group' : name} about=${about}>
      <${ResetGroup} group=${name} topics=${group?.topics.map((it) => it.topic) ?? []} />
      <${DeleteGroup} group=${name} />
    <//>
    <${Live} reading=${reading}>${() => html`
      ${deleted.map(({ topic }) => html`
        <${Notice} text="The topic ${topic} is deleted, so the group has no lag in it." />`)}
      <${Notice} text=${waitOf(group)} />
      <${Lag} group=${group} history=${remember(group, reading.taken)} />
      <${Members} group=${group} />
      <${Progress} group=${group} first=${Number(first)} />`}
    <//>`;
}

function Lag({ group, history }) {
  const [times, values] = [0, 1].map((column) => history.map((point) => point[column]));
  const [to, peak] = [times.at(-1), Math.max(...values)];
  return html`
    <${Card} title="Lag" aside="Records that the group has not committed, while you have watched">
      <${Figures} of=${[['Now', number(lagOf(rangesOf(group)))], ['Highest', number(peak)]]} />
      <${Chart} times=${times} series=${[{ label: 'lag', values }]} peak=${peak}
        from=${Math.min(times[0], to - 20)} to=${to} format=${compact} />
    <//>`;
}

function Members({ group }) {
  const ranges = rangesOf(group);
  const rows = group.members.map(({ id, label, topics, pattern }) => {
    const own = ranges.filter((range) => range.owner === id);
    const wanted = pattern ? [...topics, `/${pattern}/`] : topics;
    return [label, id, wanted.join(', '), own.length, number(lagOf(own))];
  });
  const heads = ['Member', 'Id', 'Topics', 'Ranges', 'Lag'];
  return html`
    <${Card} title="Members">
      ${rows.length ? html`<${Table} heads=${heads} rows=${rows} words=${3} />` : html`
        <p class="muted">No member runs. The next one starts at the committed offsets.</p>`}
    <//>`;
}

function Progress({ group, first }) {
  const ranges = rangesOf(group);
  const labelOf = (id) => group.members.find((member) => member.id === id)?.label ?? '–';
  const rows = ranges.slice(first, first + RANGES_PAGE).map(({ topic, range, ...it }) => [
    html`<a href=${link('topic', { topic })}>${topic}</a>`,
    range,
    labelOf(it.owner) + (it.moving_to ? ` → ${labelOf(it.moving_to)}` : ''),
    it.committed === null ? '–' : html`
      <a href=${link('records', { topic, range, from: 'offset', at: it.committed })}>
        ${number(it.committed)}</a>`,
    number(it.end),
    number(it.lag),
  ]);
  const heads = ['Topic', 'Range', 'Member', 'Committed', 'End', 'Lag'];
  return html`
    <${Card} title="Ranges"><${Table} heads=${heads} rows=${rows} words=${3} /><//>
    <${Pager} first=${first} size=${RANGES_PAGE} total=${ranges.length}
      to=${(first) => link('group', { group: group.name, first })} />`;
}
