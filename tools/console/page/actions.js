// The buttons that change the cluster, each with its dialog. A read-only console shows none.

import { request, session, useReading } from './api.js';
import { capital, go } from './format.js';
import { html, useState } from './libraries.js';
import { Choice, Dialog, Notice, closeDialog, rangeOptions } from './parts.js';

const USUAL_SETTINGS = ['ranges', 'replicas', 'segment-bytes', 'retention-age'];
const POSITIONS = [
  ['latest', 'the live end'], ['earliest', 'the start'], ['offset', 'an offset'],
  ['time', 'a time'], ['record-time', 'a record time'],
];
const isTime = kind => kind === 'time' || kind === 'record-time';

/**
 * `build` turns the form's fields into the request, and `then` gets them after a success. With a
 * `name`, the action is destructive, and the user must type that name.
 */
function Action({ label, title, ...form }) {
  const [isOpen, setOpen] = useState(false);
  return !session.read_only && html`
    <button class="action" onClick=${() => setOpen(true)}>${label}</button>
    ${isOpen && html`
      <${Dialog} title=${title} onClose=${() => setOpen(false)}>
        <${Form} label=${label} ...${form} />
      <//>`}`;
}

function Form({ label, name, build, then, children }) {
  const [{ busy, trouble }, setProgress] = useState({});
  const [confirm, setConfirm] = useState();
  async function submit(event) {
    event.preventDefault();
    const fields = Object.fromEntries(new FormData(event.target));
    setProgress({ busy: true });
    try {
      const body = JSON.stringify({ ...build(fields), confirm });
      const response = await request('action', { method: 'POST', body });
      dispatchEvent(new CustomEvent('done', { detail: await response.text() }));
      closeDialog(event);
      then?.(fields);
    } catch (error) {
      setProgress({ trouble: error.message });
    }
  }
  return html`
    <form class="stack" autocomplete="off" onSubmit=${submit}>
      ${children}
      ${name && html`
        <label><span>Type <code>${name}</code> to confirm</span>
          <input name="confirm" onInput=${(event) => setConfirm(event.target.value)} />
        </label>`}
      <${Notice} text=${trouble} />
      <div class="row pager">
        <button type="button" onClick=${closeDialog}>${busy ? 'Close' : 'Cancel'}</button>
        <button class=${name ? 'danger' : 'primary'} disabled=${busy || confirm !== name}>
          ${busy ? 'Waiting…' : label}
        </button>
      </div>
    </form>`;
}

/** The fields of a form that choose a position in a range. `positionOf` reads them. */
export function PositionFields({ label, from, at }) {
  const [kind, setKind] = useState(from);
  const given = kind === from ? at : undefined;
  // The Swedish format is the one that this kind of input takes.
  const local = given && new Date(Number(given)).toLocaleString('sv');
  return html`
    <${Choice} label=${label} name="from" options=${POSITIONS} value=${kind} onPick=${setKind} />
    ${kind === 'offset' && html`
      <input name="at" type="number" min="0" max=${Number.MAX_SAFE_INTEGER} required
        aria-label="Offset" defaultValue=${given} />`}
    ${isTime(kind) && html`<input name="at" type="datetime-local" step="1" required
      min="1970-01-02T00:00" aria-label="Local time" defaultValue=${local} />`}`;
}

export const positionOf = ({ from, at }) =>
  ({ from, at: at && Number(isTime(from) ? new Date(at) : at) });

// An empty field leaves its setting to the cluster's default, which it shows.
function settingField({ flag, help, words, default: builtIn }, defaults) {
  const usual = defaults[flag] ?? (flag === 'ack-quorum' ? 'a majority' : builtIn);
  const shown = flag === 'bucket' && usual === 'on'
    ? 'on, if there is one' : usual.replace(/^0\D*$/, 'no limit');
  return html`
    <label title=${help}><span>${capital(flag.replaceAll('-', ' '))}</span>
      ${words ? html`
        <select name=${flag}>
          <option value="">default: ${shown}</option>
          ${words.map((word) => html`<option>${word}</option>`)}
        </select>` : html`<input name=${flag} placeholder=${shown} />`}
    </label>`;
}

function SettingFields() {
  const defaults = useReading('topic-defaults', {}, 5000).value ?? {};
  const fields = (usual) => session.settings
    .filter((it) => USUAL_SETTINGS.includes(it.flag) === usual)
    .map((it) => settingField(it, defaults));
  return html`
    <div class="settings">${fields(true)}</div>
    <details>
      <summary>More settings</summary><div class="settings">${fields(false)}</div>
    </details>`;
}

export function CreateTopic() {
  const build = ({ topic, ...texts }) => {
    const settings = Object.fromEntries(Object.entries(texts).filter(([, text]) => text));
    return { action: 'create-topic', topic, settings };
  };
  return html`
    <${Action} label="Create a topic" title="A new topic" build=${build}
      then=${({ topic }) => go('topic', { topic })}>
      <label><span>Name</span><input name="topic" required /></label>
      <${SettingFields} />
    <//>`;
}

function parseHeader(line) {
  const parts = line.match(/^([^=]+)=(.*)$/);
  if (!parts) throw new Error(`Write the header "${line}" as name=content.`);
  return parts.slice(1);
}

export const WriteRecord = ({ topic }) => html`
  <${Action} label="Write a record" title="A new record in ${topic}"
    build=${({ key, value, headers }) => ({
      action: 'write',
      topic,
      key: key || null,
      value,
      headers: headers.split(/\r?\n/).filter(Boolean).map(parseHeader),
    })}>
    <label><span>Value</span><textarea name="value" rows="5" /></label>
    <label><span>Key</span><input name="key" placeholder="none" /></label>
    <label><span>Headers, one on each line</span>
      <textarea name="headers" rows="2" placeholder="name=content" />
    </label>
  <//>`;

export const RollTopic = ({ topic, ranges }) => html`
  <${Action} label="Roll" title="Roll ${topic} now"
    build=${({ range }) => ({ action: 'roll', topic, range: range ? Number(range) : null })}>
    <p class="muted">The head moves to a new segment, while clients go on writing.</p>
    <${Choice} label="Range" name="range" options=${[['', 'all'], ...rangeOptions(ranges)]} />
  <//>`;

export const DeleteTopic = ({ topic }) => html`
  <${Action} label="Delete" title="Delete the topic" name=${topic}
    build=${() => ({ action: 'delete-topic', topic })} then=${() => go('topics')}>
    <p class="muted">This deletes all its records. You cannot undo it.</p>
  <//>`;

const Force = () =>
  html`<label class="check"><input type="checkbox" name="force" />Even if members run</label>`;

export const ResetGroup = ({ group, topics }) => topics.length > 0 && html`
  <${Action} label="Reset" title="Reset the group" name=${group} build=${(fields) => {
    const { from: to, at } = positionOf(fields);
    return { action: 'reset-group', group, topic: fields.topic, to, at, force: 'force' in fields };
  }}>
    <p class="muted">In all ranges, the group then reads records again, or skips them.</p>
    <${Choice} label="Topic" name="topic" options=${topics.map((topic) => [topic, topic])} />
    <${PositionFields} label="To" from="earliest" />
    <${Force} />
  <//>`;

export const DeleteGroup = ({ group }) => html`
  <${Action} label="Delete" title="Delete the group" name=${group} then=${() => go('groups')}
    build=${(fields) => ({ action: 'delete-group', group, force: 'force' in fields })}>
    <p class="muted">This deletes its committed offsets. You cannot undo it.</p>
    <${Force} />
  <//>`;
