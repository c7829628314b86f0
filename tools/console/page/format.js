// Turns figures into text, and places into links.

const rough = (value) => String(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)));

export const number = (value) => value?.toLocaleString('en-US') ?? '–';
export const count = (value, one) => `${number(value)} ${one}${value === 1 ? '' : 's'}`;
export const sum = (values) => values.reduce((total, value) => total + value, 0);
export const percent = (share) => `${Math.max(0, Math.min(1, share || 0)) * 100}%`;
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const clock = (unixMs) => new Date(unixMs).toLocaleTimeString('en-GB');

export function bytes(value) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${rough(value / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}

/** Formats a time in microseconds. */
export function duration(us) {
  const units = [[864e8, 'd'], [36e8, 'h'], [6e7, 'min'], [1e6, 's'], [1e3, 'ms']];
  const [size, name] = units.find(([size]) => us >= size) ?? [1, 'µs'];
  return `${size > 1e6 ? Number((us / size).toFixed(1)) : rough(us / size)} ${name}`;
}

/** Formats a local time, with its date unless that is today. A producer may set any number. */
export function moment(unixMs) {
  const date = new Date(unixMs);
  if (Number.isNaN(date.getTime())) return `${unixMs} ms`;
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? clock(unixMs) : `${date.toLocaleDateString('en-CA')} ${clock(unixMs)}`;
}

/** Formats a local time with its date and milliseconds. */
export function exactMoment(unixMs) {
  const date = new Date(unixMs);
  if (Number.isNaN(date.getTime())) return moment(unixMs);
  const fraction = String(date.getMilliseconds()).padStart(3, '0');
  return `${date.toLocaleDateString('en-CA')} ${clock(unixMs)}.${fraction}`;
}

/** Appends those `fields` that have a value to `path`, as its query. */
export function withQuery(path, fields = {}) {
  const given = Object.entries(fields).filter(([, value]) => (value ?? '') !== '');
  return given.length ? `${path}?${new URLSearchParams(given)}` : path;
}

export const link = (page, fields) => withQuery(`#/${page}`, fields);
export const go = (page, fields) => location.assign(link(page, fields));
