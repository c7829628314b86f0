// The frame around all pages: the token, the navigation, the theme and the keyboard shortcut.

import { request, session, useEvent } from './api.js';
import { Cluster, VERDICTS, useCluster } from './cluster.js';
import { link } from './format.js';
import { Group, Groups } from './groups.js';
import { html, render, useEffect, useState } from './libraries.js';
import { Locked, finishLogin, logOut } from './login.js';
import { Empty, State } from './parts.js';
import { Records } from './records.js';
import { Roll } from './roll.js';
import { Topic } from './topic.js';
import { Topics } from './topics.js';

const TOAST_MS = 5000;
const SECTIONS = ['Cluster', 'Topics', 'Groups'];
/** Each page by its name in links, with its section and the field that its link needs. */
const PAGES = new Map([
  ['cluster', [Cluster, 'Cluster']],
  ['topics', [Topics, 'Topics']],
  ['topic', [Topic, 'Topics', 'topic']],
  ['roll', [Roll, 'Topics', 'topic']],
  ['records', [Records, 'Topics', 'topic']],
  ['groups', [Groups, 'Groups']],
  ['group', [Group, 'Groups', 'group']],
]);

/** The patterns of a link's fields. Errors quote the fields, so they may hold no free text. */
const FORMS = [
  [['topic', 'beside'], /^[\w.-]{1,249}$/],
  [['first', 'range'], /^\d{1,9}$/],
  [['segment', 'at'], /^\d{1,19}$/],
  [['from'], /^(latest|earliest|offset|time)$/],
  [['open'], /^\d{1,9}-\d{1,19}$/],
  [['resume'], /^[\d{}":,]+$/],
];

const Missing = () => html`
  <${Empty} title="No such page">
    The link is wrong or incomplete. Go to Cluster, Topics or Groups at the top.
  <//>`;

/** Returns the page of a link, its section, and its fields. A wrong link has no fields. */
function follow(name, query) {
  const place = Object.fromEntries([...new URLSearchParams(query)].filter(([, text]) => text));
  const [Page, section, needed] = PAGES.get(name || 'cluster') ?? [];
  const fits = ([fields, form]) => fields.every((it) => !place[it] || form.test(place[it]));
  const isRight = Page && (!needed || place[needed]) && FORMS.every(fits);
  return isRight ? [Page, section, place] : [Missing, undefined, {}];
}

function App() {
  const [hash, setHash] = useState(location.hash);
  useEvent('hashchange', () => setHash(location.hash));
  useEvent('keydown', focusFilter);
  const [name, query] = hash.slice(2).split('?');
  const [Page, section, place] = follow(name, query);
  const subject = place.topic ?? place.group ?? section;
  useEffect(() => {
    document.title = `${subject ?? 'No such page'} · Seamlog`;
    scrollTo(0, 0);
    // The focused link may have gone with the old page. Tab would then start at the header again.
    if (document.activeElement === document.body) {
      document.querySelector('main').focus({ preventScroll: true });
    }
  }, [name, subject]);

  const cluster = useCluster(Page === Cluster ? 1000 : 3000);
  const [verdict, tone] = VERDICTS[(!cluster.trouble && cluster.value?.survey.state) || 'unknown'];
  return html`
    <header class="top">
      <a class="brand" href="#/"><img src="icon.svg" alt="" />Seamlog</a>
      <nav aria-label="Sections">
        ${SECTIONS.map((it) => html`
          <a href=${link(it.toLowerCase())} aria-current=${it === section}>${it}</a>`)}
      </nav>
      ${session.read_only && html`<span class="tag">read-only</span>`}
      ${(cluster.value || cluster.trouble)
        && html`<a href="#/"><${State} tone=${tone}>${verdict}<//></a>`}
      ${session.person && html`
        <span class="muted" title=${session.person.principal}>${session.person.name}</span>
        <button onClick=${logOut}>Log out</button>`}
      <button class="theme" aria-label="Switch between light and dark" onClick=${switchTheme} />
    </header>
    <main class="stack" tabindex="-1">
      <${Page} key=${subject} place=${place} cluster=${cluster} />
    </main>
    <footer class="muted">Seamlog ${session.version}</footer>
    <${Toast} />`;
}

function Toast() {
  const [event, setEvent] = useState();
  useEvent('done', setEvent);
  useEffect(() => {
    const timer = setTimeout(() => setEvent(), TOAST_MS);
    return () => clearTimeout(timer);
  }, [event]);
  return html`<div role="status">${event && html`<p class="toast">${event.detail}</p>`}</div>`;
}

function focusFilter(event) {
  const filter = document.querySelector('input[type=search]');
  if (event.key !== '/' || !filter || event.target.matches('input, textarea')) return;
  event.preventDefault();
  filter.focus();
}

const systemIsDark = matchMedia('(prefers-color-scheme: dark)');

function applyTheme() {
  const theme = localStorage.getItem('theme') ?? (systemIsDark.matches ? 'dark' : 'light');
  document.documentElement.dataset.theme = theme;
}

/** Switches the theme. Back at the system's choice, the page follows the system again. */
function switchTheme() {
  const toDark = document.documentElement.dataset.theme !== 'dark';
  if (toDark === systemIsDark.matches) localStorage.removeItem('theme');
  else localStorage.setItem('theme', toDark ? 'dark' : 'light');
  applyTheme();
}

const show = (page) => render(page, document.getElementById('app'));

/** Opens the console. An `offered` token replaces the stored one only if it works. */
async function start(offered, why) {
  for (const token of [offered, localStorage.getItem('token')].filter(Boolean)) {
    try {
      Object.assign(session, await (await request('session', { token })).json());
      localStorage.setItem('token', token);
      return show(html`<${App} />`);
    } catch (error) {
      why ??= error.message;
    }
  }
  show(html`<${Locked} why=${why} open=${start} />`);
}

systemIsDark.addEventListener('change', applyTheme);
addEventListener('locked', () => show(html`<${Locked} open=${start} />`));
applyTheme();
const query = new URLSearchParams(location.search);
if (query.has('state')) {
  finishLogin(query).then(start, (error) => start(undefined, error.message));
} else {
  // The token leaves the address, so that a shared link does not carry it.
  if (query.has('token')) history.replaceState(null, '', location.pathname + location.hash);
  start(query.get('token'));
}
