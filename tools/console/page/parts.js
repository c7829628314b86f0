// The small parts that several pages use.

import { duration, link, number, percent } from './format.js';
import { html, useLayoutEffect, useRef, useState } from './libraries.js';

/** A reason with more characters than this stays folded, so that it leaves room for the figures. */
const SHORT_TROUBLE = 120;

/**
 * Shows a sentence of the cluster, whose commands stand between backticks. A name stands between
 * double quotes and stays plain text, because anybody can give a group a name with backticks.
 */
export const Sentence = ({ text }) => text.split(/("(?:[^"\\]|\\.)*"|`[^`]*`)/)
  .map((part, at) => (at % 2 && part[0] === '`' ? html`<code>${part.slice(1, -1)}</code>` : part));

export const Notice = ({ text }) =>
  text && html`<p class="notice" role="status"><${Sentence} text=${text} /></p>`;

/** Says why a reading is missing or stale. `what` names its figures. */
export function Trouble({ reading: { value, trouble, taken }, what = 'These figures' }) {
  if (!trouble || !value) return html`<${Notice} text=${trouble} />`;
  const age = duration(Math.max(1, Math.round((Date.now() - taken) / 1000)) * 1e6);
  return html`
    <details class="notice" open=${trouble.length <= SHORT_TROUBLE}>
      <summary><b role="status">Stale.</b> ${what} are ${age} old.</summary>
      <${Sentence} text=${trouble} />
    </details>`;
}

/** Shows a reading through its child, a function of the value. Stale figures lose their colour. */
export const Live = ({ reading, children: show }) => html`
  <${Trouble} reading=${reading} />
  ${reading.value
    ? html`<div class="stack ${reading.trouble ? 'stale' : ''}">${show(reading.value)}</div>`
    : !reading.trouble && html`<${Waiting} />`}`;

export const Waiting = () => html`<p class="waiting">Waiting for the cluster…</p>`;

/** Shows a word behind a dot. `tone` is good, warn, bad or none. */
export const State = ({ tone, children }) => html`<span class="state ${tone}">${children}</span>`;

export const Meter = ({ share, tone = '' }) =>
  html`<div class="meter ${tone}"><i style=${{ width: percent(share) }} /></div>`;

export const Card = ({ title, aside, children }) => html`
  <section class="card">
    ${title && html`<header><h2>${title}</h2><div class="aside">${aside}</div></header>`}
    ${children}
  </section>`;

export const Heading = ({ title, about, children }) => html`
  <header class="heading">
    <div><h1>${title}</h1>${about && html`<p class="muted">${about}</p>`}</div>
    <div class="row">${children}</div>
  </header>`;

/** Shows pairs of label and figure. */
export const Figures = ({ of }) => html`
  <dl class="figures">
    ${of.map(([label, figure]) => html`<div><dt>${label}</dt><dd>${figure}</dd></div>`)}
  </dl>`;

export const Empty = ({ title, command, children }) => html`
  <div class="empty">
    <h2>${title}</h2>
    <p class="muted">${children}</p>
    ${command && html`<code>${command}</code>`}
  </div>`;

/** The first `words` columns hold words, and the others figures. */
export function Table({ heads, rows, words = 1 }) {
  const kind = (column) => (column < words ? '' : 'figure');
  const line = (row) => row.map((cell, column) => html`<td class=${kind(column)}>${cell}</td>`);
  return html`
    <div class="scrolls">
      <table>
        <thead><tr>${heads.map((head, at) => html`<th class=${kind(at)}>${head}</th>`)}</tr></thead>
        <tbody>${rows.map((row) => html`<tr>${line(row)}</tr>`)}</tbody>
      </table>
    </div>`;
}

/** Links to the neighbouring parts of a long list. `to` makes a link from a first index. */
export const Pager = ({ first, size, total, to }) => (total > size || first > 0) && html`
  <nav class="row pager" aria-label="Pages">
    <span class="muted">${first < total
      ? `${first + 1} to ${Math.min(first + size, total)} of ${number(total)}`
      : `The list has only ${number(total)}`}</span>
    ${first > 0 && html`
      <a class="button" href=${to(Math.max(0, Math.min(first, total) - size))}>Previous</a>`}
    ${first + size < total && html`<a class="button" href=${to(first + size)}>Next</a>`}
  </nav>`;

/** Filters the list of `page` by name, and keeps the text in the link. */
export function NameFilter({ page, filter = '' }) {
  const [input, timer] = [useRef(), useRef()];
  const linked = useRef();
  useLayoutEffect(() => () => clearTimeout(timer.current), []);
  // Copy the link's filter into the box, unless the box set it: the user may have typed on since.
  useLayoutEffect(() => {
    if (filter !== linked.current) input.current.value = linked.current = filter;
  }, [filter]);
  const onInput = () => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      linked.current = input.current.value;
      location.replace(link(page, { filter: linked.current }));
    }, 250);
  };
  return html`<input ref=${input} type="search" placeholder="Filter by name"
    aria-label="Filter by name" onInput=${onInput} />`;
}

/** A labelled choice between `options`, which are pairs of value and text. */
export const Choice = ({ label, options, value, onPick, name }) => html`
  <label class="choice">
    <span>${label}</span>
    <select name=${name} value=${value} onChange=${(event) => onPick?.(event.target.value)}>
      ${options.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
    </select>
  </label>`;

export const rangeOptions = (ranges) => Array.from({ length: ranges }, (_, at) => [at, at]);

/** A modal dialog. The browser keeps the focus inside, and closes it on Escape. */
export function Dialog({ title, wide, onClose, children }) {
  const element = useRef();
  useLayoutEffect(() => element.current.showModal(), []);
  return html`
    <dialog ref=${element} class=${wide ? 'wide' : ''} aria-label=${title} onClose=${onClose}>
      <h2>${title}</h2>
      ${children}
    </dialog>`;
}

export const closeDialog = (event) => event.target.closest('dialog').close();

/** Returns a ref, and the width in pixels of the element that has it. */
export function useWidth() {
  const element = useRef();
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry.contentRect.width)));
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}
