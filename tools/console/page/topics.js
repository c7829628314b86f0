// The list of topics, and the heading that the pages of one topic share.

import { CreateTopic, DeleteTopic, RollTopic, WriteRecord } from './actions.js';
import { useReading } from './api.js';
import { bytes, count, link, number, sum } from './format.js';
import { html } from './libraries.js';
import { Card, Empty, Heading, Live, NameFilter, Pager, Table } from './parts.js';

const PAGE = 50;
const TABS = [['topic', 'Segments'], ['roll', 'Rolls'], ['records', 'Records']];

export function Topics({ place: { filter = '', first = 0 } }) {
  const reading = useReading('topics', {}, 2000);
  const all = reading.value;
  const ranges = all && count(sum(all.map((topic) => topic.ranges)), 'range');
  return html`
    <${Heading} title="Topics" about=${all && `${count(all.length, 'topic')} with ${ranges}`}>
      <${NameFilter} page="topics" filter=${filter} /><${CreateTopic} />
    <//>
    <${Live} reading=${reading}>${() => list(all, filter, Number(first))}<//>`;
}

function list(all, filter, first) {
  const topics = all.filter((topic) => topic.name.includes(filter));
  if (all.length === 0) {
    return html`
      <${Empty} title="No topics yet" command="seam topic create events --segment-bytes 4MiB">
        Create one with small segments, and you will soon see it roll.
      <//>`;
  }
  if (topics.length === 0) return html`<${Empty} title="No topic matches">Shorten the filter.<//>`;
  const rows = topics.slice(first, first + PAGE).map((topic) => [
    html`<a href=${link('topic', { topic: topic.name })}>${topic.name}</a>`,
    ...[topic.ranges, topic.replicas, topic.sealed].map(number),
    bytes(topic.sealed_bytes),
  ]);
  const heads = ['Topic', 'Ranges', 'Replicas', 'Sealed segments', 'Their size'];
  return html`
    <${Card}>
      <${Table} heads=${heads} rows=${rows} />
      <small>The sizes leave out the open segments. Each topic's page shows those.</small>
    <//>
    <${Pager} first=${first} size=${PAGE} total=${topics.length}
      to=${(first) => link('topics', { filter, first })} />`;
}

/**
 * The actions appear with `ranges`, which an absent topic lacks, and never for the cluster's own
 * topics. Children follow the tabs.
 */
export const TopicHeading = ({ topic, ranges, page, children }) => html`
  <${Heading} title=${topic}>
    ${ranges > 0 && !topic.startsWith('seam.') && html`
      <${WriteRecord} topic=${topic} /><${RollTopic} topic=${topic} ranges=${ranges} />
      <${DeleteTopic} topic=${topic} />`}
  <//>
  <div class="tabs">
    <nav aria-label="Pages of the topic">
      ${TABS.map(([name, text]) => html`
        <a href=${link(name, { topic })} aria-current=${name === page}>${text}</a>`)}
    </nav>
    <div class="row">${children}</div>
  </div>`;
