// The page Records: follows the live end of a topic, or pages through it from a position.

import { PositionFields, positionOf } from './actions.js';
import { lines, session, sleep, useReading, useTask } from './api.js';
import { bytes, count, go, link, moment, number } from './format.js';
import { html, useMemo, useRef, useState } from './libraries.js';
import { Card, Choice, Empty, Notice, State, Waiting, rangeOptions } from './parts.js';
import { VIEWS, WholeRecord, preview } from './record.js';
import { TopicHeading } from './topics.js';

const MAX_ROWS = 100;
/** How many older records the live view starts with. Each range gives at least one. */
const BACKLOG = 30;
const DRAW_PAUSE_MS = 200;
const REOPEN_PAUSE_MS = 3000;
/** A head may miss one query because it rolls, so only a longer silence counts. */
const SILENT_HEAD_MS = 3000;
const SAMPLED = 'Records come faster than this page shows them, so it skips some. To see all, '
  + 'read from an offset or a time.';

/** Reads while not `paused`. Returns the `rows`, a `note`, and the fields of the last line. */
function useRecords(search, ranges, paused) {
  const key = JSON.stringify(search);
  const [shown, setShown] = useState({});
  const isLive = search.from === 'latest';
  const backlog = isLive && Math.ceil(BACKLOG / (search.range ? 1 : ranges ?? BACKLOG));
  useTask(key + paused + backlog, async (signal) => {
    let state = { key, rows: [] };
    let start = isLive ? { mode: 'live', from: 'last', at: backlog } : { mode: 'page' };
    const show = (news) => signal.aborted || setShown(state = { ...state, ...news });
    while (!paused && !signal.aborted) {
      try {
        for await (const batch of lines('records', { ...search, ...start }, signal)) {
          const rows = state.rows.concat(batch.flatMap((line) => line.record ?? []));
          show(Object.assign({ error: null, rows: rows.slice(-MAX_ROWS) }, ...batch));
          await sleep(DRAW_PAUSE_MS);
        }
      } catch (error) {
        show({ error: error.message });
      }
      if (!isLive) return;
      if (state.error) {
        state = { key, rows: [] };
      } else {
        show({ note: SAMPLED });
        start = { mode: 'live' };
      }
      await sleep(REOPEN_PAUSE_MS);
    }
  });
  return shown.key === key ? shown : { rows: [] };
}

/**
 * Says why records may be missing, because a live reader retries in silence. It asks the heads of
 * the first ranges, which needs no metad. Only the survey covers the other ranges.
 */
function useDoubt(topic, range, cluster) {
  const first = Number(range ?? 0);
  const heads = useReading('heads', { topic, first, count: range ? 1 : session.span }, 2000);
  const silent = heads.value?.indexOf(null) ?? -1;
  const silentSince = useRef();
  silentSince.current = silent < 0 ? undefined : silentSince.current ?? heads.taken;
  if (heads.trouble) return `Records may be missing: ${heads.trouble}.`;
  if (cluster.value?.stuck_topics.includes(topic) && !cluster.trouble) {
    return 'A range of this topic is stuck, so records may be missing. The page Cluster says why.';
  }
  if (heads.taken - silentSince.current > SILENT_HEAD_MS) {
    return `Records may be missing: the node that writes range ${first + silent} does not answer.`;
  }
}

export function Records({ place, cluster }) {
  const { topic, range, from = 'latest', at, filter, resume, view = 'text', open } = place;
  const topics = useReading('topics', {}, 10000).value;
  const ranges = topics?.find((it) => it.name === topic)?.ranges;
  const search = { topic, range, from, at, filter, resume };
  const [pausedAt, setPausedAt] = useState();
  const [isLive, key] = [from === 'latest', link('records', search)];
  const paused = pausedAt === key;
  const found = useRecords(search, ranges, paused);
  const doubt = useDoubt(topic, range, cluster);
  const running = found.held ? ['held back', 'warn'] : ['live', 'good'];
  const [state, tone] = paused ? ['paused', 'none'] : doubt ? ['stale', 'warn'] : running;
  const change = (fields) => go('records', { ...place, ...fields });
  const [openRange, openOffset] = open?.split('-').map(Number) ?? [];
  const onView = (view) => change({ view });
  // The dialog can hold a megabyte, so new records of the list must not redraw it.
  const dialog = useMemo(() => open && html`
    <${WholeRecord} key=${open} topic=${topic} range=${openRange} offset=${openOffset}
      view=${view} onView=${onView} onClose=${() => change({ open: '' })} />`, [key, open, view]);
  const pause = () => isLive && setPausedAt(key);
  return html`
    <${TopicHeading} topic=${topic} ranges=${ranges} page="records">
      ${ranges > 1 && html`<${Choice} label="Range" value=${range ?? ''}
        options=${[['', 'all'], ...rangeOptions(ranges)]}
        onPick=${(range) => change({ range, resume: '' })} />`}
      <${Choice} label="Show as" options=${VIEWS} value=${view} onPick=${onView} />
    <//>
    <form class="row" key=${key} onSubmit=${(event) => {
      event.preventDefault();
      const form = Object.fromEntries(new FormData(event.target));
      change({ ...positionOf(form), filter: form.filter, resume: '' });
    }}>
      <${PositionFields} label="From" from=${from} at=${at} />
      <input class="grows" type="search" name="filter" defaultValue=${filter} aria-label="Filter"
        placeholder="Text in the key, the value or a header" />
      <button>Read</button>
    </form>
    <${Notice} text=${found.error ?? doubt ?? found.held ?? found.note} />
    <${Card} title=${isLive ? 'Latest arrivals' : count(found.rows.length, 'record')}
      aside=${isLive && !found.error && html`
        <${State} tone=${tone}>${state}<//>
        <button class="plain" onClick=${() => setPausedAt(paused ? null : key)}>
          ${paused ? 'Resume' : 'Pause'}
        </button>`}>
      ${found.rows.length === 0 ? nothing(found, isLive, place) : html`
        <div class="records ${view}" onFocusIn=${pause}>
          <div>${['Range', 'Offset', 'Time', 'Key', 'Value', 'Size'].map((head) => html`
            <span>${head}</span>`)}</div>
          ${(isLive ? found.rows.toReversed() : found.rows).map((record) => row(record, place))}
        </div>`}
    <//>
    ${!isLive && found.resume && html`
      <nav class="row pager" aria-label="Pages">
        <a class="button"
          href=${link('records', { ...place, resume: JSON.stringify(found.resume) })}>Read on</a>
      </nav>`}
    ${dialog}`;
}

function row({ range, offset, timestamp_ms, key, value, header_count }, place) {
  const open = `${range}-${offset}`;
  return html`
    <a key=${open} href=${link('records', { ...place, open })}>
      <span class="muted">${range}</span>
      <span>${number(offset)}</span>
      <span class="muted">${moment(timestamp_ms)}</span>
      <samp>${preview(key, place.view)}</samp>
      <samp>${preview(value, place.view)}</samp>
      <small>
        ${header_count > 0 && `${count(header_count, 'header')} · `}${bytes(value?.size ?? 0)}
      </small>
    </a>`;
}

function nothing({ error, done, resume }, isLive, { topic, filter }) {
  if (error) return null;
  if (isLive) {
    return html`
      <${Empty} title="Waiting for ${filter ? 'a match' : 'records'}"
        command=${!filter && `echo hello | seam produce ${topic}`}>
        New records appear here. For older ones, read from the start.
      <//>`;
  }
  if (resume) return html`<${Empty} title="No match so far">Read on to search the next part.<//>`;
  if (done) return html`<${Empty} title="No records">Start earlier, or change the filter.<//>`;
  return html`<${Waiting} />`;
}
