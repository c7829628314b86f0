// The page Roll: what a roll cost clients, why it began, and its phases as a waterfall. Without a
// segment in its link, the page follows the newest roll of the range.

import { session, useReading } from './api.js';
import { capital, duration, go, link, moment, number, percent } from './format.js';
import { html, useRef } from './libraries.js';
import { Card, Choice, Empty, Figures, Live, Table, rangeOptions } from './parts.js';
import { TopicHeading } from './topics.js';

/** The phase in which a ready successor stands by. */
const STANDBY = 'slack';

const pause = (roll) => (roll.pause_us === null ? '–' : duration(roll.pause_us));

export function Roll({ place: { topic, range = 0, segment } }) {
  const reading = useReading('rolls', { topic, first: range, count: 1 });
  const { ranges, rolls = [] } = reading.value ?? {};
  // An open page keeps its roll after newer ones have pushed it out of the list.
  const kept = useRef();
  const isWanted = (roll) => String(roll?.segment) === segment;
  const roll = segment ? [...rolls, kept.current].find(isWanted) : rolls.at(-1);
  kept.current = roll;
  const none = range >= ranges
    ? html`<${Empty} title="There is no range ${range}">The last one is ${ranges - 1}.<//>`
    : absent(topic, segment);
  const rows = rolls.toReversed().map((it) => [
    html`<a href=${link('roll', { topic, range, segment: it.segment })} aria-current=${it === roll}>
      ${it.segment} → ${it.next}${it.by_recovery && ' (recovery)'}</a>`,
    it.unix_ms ? moment(it.unix_ms) : '–',
    number(it.end),
    pause(it),
    number(it.appends_waited),
  ]);
  const heads = ['Segments', 'Time', 'At offset', 'Pause', 'Appends that waited'];
  return html`
    <${TopicHeading} topic=${topic} ranges=${ranges} page="roll">
      ${ranges > 1 && html`<${Choice} label="Range" options=${rangeOptions(ranges)} value=${range}
        onPick=${(range) => go('roll', { topic, range })} />`}
    <//>
    <${Live} reading=${reading}>${() => html`
      ${roll ? html`<${Story} roll=${roll} />` : none}
      ${rows.length > 0 && html`
        <${Card} title="Recent rolls"><${Table} heads=${heads} rows=${rows} words=${2} /><//>`}`}
    <//>`;
}

const absent = (topic, segment) => (segment
  ? html`
    <${Empty} title="Segment ${segment} has no recent roll"
      command="seam roll explain ${topic} --last 0">This command shows all that metad keeps.<//>`
  : html`
    <${Empty} title="This range has not rolled yet" command="seam roll ${topic}">
      It rolls when its head is full, or when you ask for it.
    <//>`);

function Story({ roll }) {
  const { segment, next, trace_id } = roll;
  const nodes = roll.old_primary ? `${roll.old_primary} → ${roll.new_primary ?? '?'}, ` : '';
  const trace = html`<code>${trace_id}</code>`;
  const viewer = session.trace_url?.replaceAll('{trace_id}', trace_id);
  return html`
    <${Card} title="${roll.by_recovery ? 'Recovery' : 'Roll'} from segment ${segment} to ${next}"
      aside="${nodes}at offset ${number(roll.end)}">
      <${Figures} of=${[
        ['Pause: the slowest append', pause(roll)],
        ...(roll.by_recovery ? [] : [
          ['The successor stood by', duration(roll.standby_us)],
          ['Appends that waited', number(roll.appends_waited)],
        ]),
      ]} />
      <dl class="facts">
        <dt>Why then</dt><dd>${capital(roll.started)}.</dd>
        ${roll.switched && html`<dt>The switch</dt><dd>${capital(roll.switched)}.</dd>`}
        <dt>Trace</dt>
        <dd>${(!trace_id && 'None. Services trace rolls with OTEL_EXPORTER_OTLP_ENDPOINT set.')
          || (viewer ? html`<a href=${viewer} target="_blank">${trace}</a>` : trace)}</dd>
      </dl>
      <${Waterfall} phases=${roll.phases} workedUs=${roll.worked_us} />
    <//>`;
}

/** The standby can last a thousand times longer than the work, so the picture shortens it. */
function Waterfall({ phases, workedUs }) {
  const standby = phases.find((it) => it.phase === STANDBY);
  const cutUs = Math.max(0, (standby?.took_us ?? 0) - workedUs / 4);
  const shortened = (us) => (cutUs && us >= standby.end_us ? us - cutUs : us);
  const total = Math.max(...phases.map((it) => shortened(it.end_us)));
  const bar = ({ start_us, end_us }) => ({
    left: percent(shortened(start_us) / total),
    width: percent((shortened(end_us) - shortened(start_us)) / total),
  });
  const kind = (it) => (it.holds_appends ? 'holds' : (it.phase === STANDBY && 'standby') || '');
  return html`
    <ol class="waterfall">
      ${phases.map((it) => html`
        <li title="Measured by ${it.where}">
          <b>${it.phase.replace('_', ' ')}</b>
          <small>${it.about}</small>
          <div><i class="bar ${kind(it)}" style=${bar(it)} /></div>
          <span>${duration(it.took_us)}</span>
        </li>`)}
    </ol>
    <p class="legend">
      <span><i class="bar holds" />appends wait</span>
      <span><i class="bar" />nobody waits</span>
      ${standby && html`<span><i class="bar standby" />standby${cutUs > 0 && ', shortened'}</span>`}
    </p>`;
}
