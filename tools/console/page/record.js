// Shows the bytes of records. They become text nodes, and never markup.

import { lines, useTask } from './api.js';
import { bytes, count, exactMoment, number } from './format.js';
import { html, useState } from './libraries.js';
import { Choice, Dialog, Notice, Waiting, closeDialog } from './parts.js';

export const VIEWS = [['text', 'Text'], ['json', 'JSON'], ['hex', 'Hex']];
/** How many more characters of a field each click shows. */
const STEP = 32768;
const MAX_INDENT = 20;

function decode(hex) {
  const content = new Uint8Array(hex.length / 2);
  return content.map((_, at) => parseInt(hex.slice(2 * at, 2 * at + 2), 16));
}

/** Replaces the characters that would hide text or turn it around. */
const visible = (text) => text.replace(/[^\P{Cc}\n\r\t]|\p{Bidi_Control}/gu, '\ufffd');
const asText = (hex) => visible(new TextDecoder().decode(decode(hex)));
const asPairs = (hex) => hex.replace(/../g, '$& ');

const asDump = (hex) => (hex.match(/.{1,32}/g) ?? []).map((row, index) => {
  const letters = String.fromCharCode(...decode(row)).replace(/[^ -~]/g, '.');
  return `${(index * 16).toString(16).padStart(8, '0')}  ${asPairs(row).padEnd(48)} ${letters}`;
}).join('\n');

/** Indents JSON, or returns null for other text. `JSON.stringify` would round large numbers. */
function indent(text) {
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const newline = (change) => `\n${'  '.repeat(Math.min(MAX_INDENT, depth += change))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\[\]|\{\}|[[\]{},:]|\s+/g, (token) => {
    if (token === '{' || token === '[') return token + newline(1);
    if (token === '}' || token === ']') return newline(-1) + token;
    if (token === ',') return token + newline(0);
    return token === ':' ? ': ' : token.trim();
  });
}

const blank = (field) => html`<span class="muted">${field ? 'empty' : 'none'}</span>`;

/** Returns the beginning of a key or value, for a list. */
export function preview(field, view) {
  if (!field?.size) return blank(field);
  const text = view === 'hex' ? asPairs(field.hex) : asText(field.hex);
  return (view === 'json' && indent(text)) || text + (field.hex.length < 2 * field.size ? '…' : '');
}

function save(field) {
  const href = URL.createObjectURL(
    new Blob([decode(field.hex)], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: 'record.bin' }).click();
  URL.revokeObjectURL(href);
}

function Field({ name, field, view }) {
  const [limit, setLimit] = useState(STEP);
  const hex = field?.hex ?? '';
  const json = view === 'json' && indent(asText(hex));
  // No character takes more than eight digits.
  const text = json || (view === 'hex' ? asDump : asText)(hex.slice(0, 8 * (limit + 1)));
  return html`
    <section class="field">
      <header class="row">
        <h3>${name}</h3>
        ${hex && html`
          <small>${bytes(field.size)}${json === null && ', not JSON'}</small>
          <button class="plain" onClick=${() => save(field)}>Save</button>`}
        ${text.length > limit && html`
          <button class="plain" onClick=${() => setLimit(limit + STEP)}>Show more</button>`}
      </header>
      <pre class=${view}>${hex ? text.slice(0, limit) : blank(field)}</pre>
    </section>`;
}

/** Reads one record at full length, and shows it in a dialog. */
export function WholeRecord({ topic, range, offset, view, onView, onClose }) {
  const [{ record, trouble }, setFound] = useState({});
  useTask('', async (signal) => {
    try {
      const search = { topic, range, from: 'offset', at: offset, mode: 'whole' };
      const all = [];
      for await (const batch of lines('records', search, signal)) all.push(...batch);
      const [{ record: next, note, error }] = all;
      // If compaction has removed the record, the read begins at a later one.
      const record = next && String(next.offset) === String(offset) ? next : undefined;
      setFound({ record, trouble: !record && (note ?? error ?? 'No record has this offset.') });
    } catch (error) {
      if (!signal.aborted) setFound({ trouble: error.message });
    }
  });
  const hidden = record && record.header_count - record.headers.length;
  return html`
    <${Dialog} wide title="Offset ${number(offset)} of range ${range}" onClose=${onClose}>
      <div class="row">
        <span class="muted grows">${record && exactMoment(record.timestamp_ms)}</span>
        <${Choice} label="Show as" options=${VIEWS} value=${view} onPick=${onView} />
        <button onClick=${closeDialog}>Close</button>
      </div>
      <${Notice} text=${trouble} />
      ${!record && !trouble && html`<${Waiting} />`}
      ${record && html`
        <${Field} name="Key" field=${record.key} view=${view} />
        <${Field} name="Value" field=${record.value} view=${view} />
        ${record.headers.map(([name, field]) => html`
          <${Field} name="Header ${visible(name.slice(0, 200))}" field=${field} view=${view} />`)}
        <${Notice}
          text=${hidden > 0 && `\`seam consume --json\` shows ${count(hidden, 'more header')}.`} />
      `}
    <//>`;
}
