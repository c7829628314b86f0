// Talks to the console. A page that nobody can see asks nothing.

import { withQuery } from './format.js';
import { useEffect, useState } from './libraries.js';

const READING_TIMEOUT_MS = 5000;

/** What this console offers. app.js fills it before the first page. */
export const session = {};

/**
 * Makes a request. It throws an error with a sentence for the user unless it succeeds. Without a
 * `token` to try, it uses the stored one, and locks the page if that is wrong.
 */
export async function request(path, { token, ...options } = {}) {
  const headers = {
    Authorization: `Bearer ${encodeURIComponent(token ?? localStorage.getItem('token'))}`,
    'Content-Type': 'application/json',
  };
  const response = await fetch(`api/${path}`, { ...options, headers }).catch(() => {
    throw new Error('the console does not answer; check that `seam console` runs');
  });
  if (response.status === 401 && !token) dispatchEvent(new Event('locked'));
  if (!response.ok) throw new Error(await response.text());
  return response;
}

/** Yields the JSON lines of a stream, in the batches in which they arrive. */
export async function* lines(path, fields, signal) {
  const response = await request(withQuery(path, fields), { signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const whole = (rest + chunk.value).split('\n');
    rest = whole.pop();
    yield whole.map((line) => JSON.parse(line));
  }
}

export const sleep = (ms) => new Promise((wake) => setTimeout(wake, ms));

export function useEvent(name, listener) {
  useEffect(() => {
    addEventListener(name, listener);
    return () => removeEventListener(name, listener);
  }, []);
}

/** Runs `task` while the page is visible, and anew when `key` changes. Its signal says to stop. */
export function useTask(key, task) {
  const [hidden, setHidden] = useState(document.hidden);
  useEvent('visibilitychange', () => setHidden(document.hidden));
  useEffect(() => {
    const stop = new AbortController();
    if (!hidden) task(stop.signal);
    return () => stop.abort();
  }, [key, hidden]);
}

/**
 * Repeats a query. Returns its latest `value`, when that was `taken` in Unix milliseconds, and the
 * `trouble` that makes it stale or missing.
 */
export function useReading(path, fields, pauseMs = 1000) {
  const url = withQuery(path, fields);
  const [reading, setReading] = useState({});
  useTask(url, async (signal) => {
    while (!signal.aborted) {
      const news = await request(url, { signal: AbortSignal.timeout(READING_TIMEOUT_MS) })
        .then((response) => response.json())
        .then(({ value, trouble, age_ms }) => ({ value, trouble, taken: Date.now() - age_ms }))
        .catch((error) => ({ trouble: error.message }));
      if (!signal.aborted) setReading((old) => ({ ...(old.url === url && old), ...news, url }));
      await sleep(pauseMs);
    }
  });
  return reading.url === url ? reading : {};
}
