// The page Topic: the chains of some ranges, and their ack latency with each roll marked on it.
// A second topic can stand beside the first, on the same scale.

import { session, useReading } from './api.js';
import { Bucket } from './bucket.js';
import { Chain, Legend } from './chain.js';
import { Chart } from './chart.js';
import { bytes, count, duration, go, link, number, sum } from './format.js';
import { html, useEffect, useRef, useState } from './libraries.js';
import { Card, Choice, Empty, Figures, Notice, Table, Trouble, Waiting } from './parts.js';
import { TopicHeading } from './topics.js';

const WINDOW_S = 60;
/** The most topics that the page offers for a comparison. A link can name any. */
const MAX_OFFERS = 200;
const MANNERS = {
  soft: 'Prepares the successor at the soft mark',
  'at-open': 'Prepares the successor at once',
  off: 'Prepares the successor only when the head is full',
};

export function Topic({ place }) {
  const { topic, beside = '', first = 0 } = place;
  const topics = useReading('topics', {}, 10000).value ?? [];
  const ranges = topics.find((it) => it.name === topic)?.ranges;
  const others = topics.slice(0, MAX_OFFERS).filter((it) => it.name !== topic);
  const spans = [];
  for (let at = 0; at < ranges; at += session.span) {
    spans.push([at, `${at} to ${Math.min(at + session.span, ranges) - 1}`]);
  }
  const [[ownPeak, setOwnPeak], [otherPeak, setOtherPeak]] = [useState(0), useState(0)];
  const peak = beside ? Math.max(ownPeak, otherPeak) : 0;
  return html`
    <${TopicHeading} topic=${topic} ranges=${ranges} page="topic">
      ${spans.length > 1 && html`<${Choice} label="Ranges" options=${spans} value=${first}
        onPick=${(first) => go('topic', { ...place, first })} />`}
      ${others.length > 0 && html`<${Choice} label="Compare with" value=${beside}
        options=${[['', 'no topic'], ...others.map(({ name }) => [name, name])]}
        onPick=${(beside) => go('topic', { ...place, beside })} />`}
    <//>
    <div class=${beside ? 'pair' : ''}>
      <${Ranges} key=${first} topic=${topic} first=${first} named=${beside} peak=${peak}
        onPeak=${setOwnPeak} />
      ${beside && html`<${Ranges} key="beside ${beside}" topic=${beside} first=${0} named
        peak=${peak} onPeak=${setOtherPeak} />`}
    </div>
    <${Legend} />`;
}

/** Says which records the topic keeps. A topic that is only compacted ignores its retention. */
function retention({ cleanup = 'delete', retention_ms: ms, retention_bytes: size }) {
  if (cleanup === 'compact') return 'compacted';
  const limits = [ms && duration(1000 * ms), size && `${bytes(size)} a range`].filter(Boolean);
  const kept = limits.length > 0 ? `retention ${limits.join(' or ')}` : 'unlimited retention';
  return cleanup === 'delete' ? kept : `compacted, ${kept}`;
}

function Ranges({ topic, first, named, ...scale }) {
  const span = { topic, first, count: session.span };
  const [chains, heads] = [useReading('topic', span, 350), useReading('heads', span, 300)];
  const { ranges = [], config, bucket } = chains.value?.topic ?? {};
  const rolls = chains.value?.rolls ?? [];
  const segments = html`
    <${Card} key="segments" title=${named ? topic : 'Segments'} aside=${config && [
      MANNERS[config.anticipation],
      !named && ` · ${count(config.replicas, 'replica')} · ${retention(config)}`,
    ]}>
      <${Trouble} reading=${chains} what="These chains" />
      ${config && html`<${Trouble} reading=${heads} what="The heads' figures" />`}
      ${!config && !chains.trouble && html`<${Waiting} />`}
      ${config && ranges.length === 0 && html`
        <${Empty} title="There is no range ${first}">The last one is ${config.ranges - 1}.<//>`}
      ${ranges.map((range, at) => html`
        <${Chain} key=${range.id} topic=${topic} range=${range} gauge=${heads.value?.[at]}
          stale=${chains.trouble} compact=${ranges.length > 2} />`)}
    <//>`;
  const latency = html`<${Latency} key="latency" span=${span} rolls=${rolls} ...${scale} />`;
  const cards = ranges.length > 2 ? [latency, segments] : [segments, latency];
  if (bucket) {
    cards.push(html`<${Bucket} key="bucket" totals=${bucket} aside="All ranges of the topic" />`);
  }
  if (chains.value?.kafka.length > 0) {
    cards.push(html`
      <${Card} key="kafka" title="Set by Kafka's clients">
        <${Table} heads=${['Key', 'Value', 'Remark']} rows=${chains.value.kafka} words=${3} />
      <//>`);
  }
  return html`<div class="stack">${cards}</div>`;
}

function Latency({ span, rolls, peak, onPeak }) {
  const reading = useReading('acks', span);
  const { unix_ms = 0, seconds = [], silent = [] } = reading.value ?? {};
  const from = Math.floor(unix_ms / 1000) - WINDOW_S;
  const slots = Array.from({ length: WINDOW_S }, (_, at) =>
    seconds.find((second) => second.unix_s === from + at));
  const busy = slots.filter(Boolean);
  const slowest = Math.max(0, ...busy.map((second) => second.slowest_us));
  const acks = sum(busy.map((second) => second.acks));
  // A router times each try of an append anew, so a long stall shows only as a lack of acks.
  const quietS = WINDOW_S - slots.findIndex(Boolean) - busy.length;
  useEffect(() => void onPeak(slowest), [slowest]);
  const marks = useMarks(span.topic, rolls, from).filter((mark) => mark.at <= from + WINDOW_S);
  const series = [
    { label: 'slowest ack', values: slots.map((it) => it?.slowest_us ?? null), bars: true },
    { label: 'mean', values: slots.map((it) => (it ? it.total_us / it.acks : null)) },
  ];
  return html`
    <${Card} title="Ack latency" aside="Each second's slowest ack (bar) and mean (line)">
      <${Trouble} reading=${reading} />
      <${Notice} text=${silent.length > 0 && `The acks of ${silent.join(', ')} are missing.`} />
      ${acks > 0 && html`
        <div class=${reading.trouble ? 'stale' : ''}>
          <${Figures} of=${[
            ['Slowest in 60 s', duration(slowest)],
            ['Mean', duration(sum(busy.map((second) => second.total_us)) / acks)],
            ['Acks', number(acks)],
            ['Rolls shown', number(marks.length)],
            ...(quietS > 0 ? [['Idle or stalled', `${quietS} s`]] : []),
          ]} />
          <${Chart} times=${slots.map((_, at) => from + at + 0.5)} series=${series} marks=${marks}
            from=${from} to=${from + WINDOW_S} peak=${Math.max(peak, slowest)}
            format=${duration} />
        </div>`}
      ${acks === 0 && reading.value && html`
        <${Empty} title="No acks in the last minute"
          command="seq 100000 | seam produce ${span.topic} && seam roll ${span.topic}">
          Write some records, ask for a roll, and watch the head move.
        <//>`}
    <//>`;
}

/** Returns a mark for each roll since `from`, also for those that metad no longer lists. */
function useMarks(topic, rolls, from) {
  const marks = useRef(new Map()).current;
  for (const { range, segment, unix_ms, by_recovery } of rolls.filter((roll) => roll.unix_ms)) {
    marks.set(segment, {
      at: unix_ms / 1000,
      href: link('roll', { topic, range, segment }),
      label: `${by_recovery ? 'Recovery' : 'Roll'} of segment ${segment} in range ${range}`,
    });
  }
  marks.forEach((mark, segment) => mark.at < from && marks.delete(segment));
  return [...marks.values()];
}
