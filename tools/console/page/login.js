// How a page gets in: with the shared token, or by a login at the identity provider.

import { request } from './api.js';
import { html, useEffect, useState } from './libraries.js';
import { Notice } from './parts.js';

/** Makes a request of a login, which needs no token, and returns its answer. */
async function call(path, fields, token = 'none') {
  const options = fields && { method: 'POST', body: JSON.stringify(fields) };
  return (await request(path, { token, ...options })).json();
}

/** Goes to the provider's form. Only this tab knows the ticket, and the page to return to. */
async function beginLogin() {
  const { ticket, url } = await call('login/begin', {});
  sessionStorage.setItem('login', JSON.stringify({ ticket, hash: location.hash }));
  location.assign(url);
}

/** Returns the key of a new session, if the provider has sent this tab back with `query`. */
export async function finishLogin(query) {
  const { ticket = '', hash = '' } = JSON.parse(sessionStorage.getItem('login') ?? '{}');
  sessionStorage.removeItem('login');
  history.replaceState(null, '', location.pathname + hash);
  if (!query.has('code')) {
    // Anybody can write a link with these fields, so the page shows only one word of them.
    const word = /^[a-z_]{1,40}$/.exec(query.get('error'))?.[0] ?? 'no reason';
    throw new Error(`the identity provider has refused the login: ${word}`);
  }
  const fields = { ticket, code: query.get('code'), state: query.get('state') };
  return (await call('login/finish', { ...fields, iss: query.get('iss') })).key;
}

/** Ends the session here, and then the one at the provider. */
export async function logOut() {
  const { url } = await call('login/end', {}, localStorage.getItem('token'));
  localStorage.removeItem('token');
  if (url) location.assign(url);
  else dispatchEvent(new Event('locked'));
}

/** The page for somebody who is not let in. `open` tries a token. */
export function Locked({ why, open }) {
  const [hasProvider, setHasProvider] = useState();
  const [trouble, setTrouble] = useState();
  useEffect(() => {
    call('login').then((it) => setHasProvider(it.has_provider), () => setHasProvider(false));
  }, []);
  const submit = (event) => {
    event.preventDefault();
    if (hasProvider) return beginLogin().catch((error) => setTrouble(error.message));
    open(event.target.token.value.split('token=').pop().trim());
    event.target.reset();
  };
  if (hasProvider === undefined) return null;
  return html`
    <main class="locked">
      <form class="card stack" onSubmit=${submit}>
        ${hasProvider ? html`
          <h1>Log in to Seamlog</h1>
          <p class="muted">Your company's identity provider asks who you are. You then see what
            ${' '}your ACLs allow.</p>
          <${Notice} text=${trouble ?? why} />
          <button class="primary" autofocus>Log in</button>` : html`
          <h1>The console needs its token</h1>
          <p class="muted">Open the address that <code>seam console</code> printed, or paste the
            ${' '}token. For a local cluster, <code>seam dev status</code> prints the address.</p>
          <${Notice} text=${why} />
          <input name="token" type="password" aria-label="Token" required autofocus />
          <button class="primary">Open</button>`}
      </form>
    </main>`;
}
