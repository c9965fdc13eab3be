// Figures, keys and values as text. What is not known is a dash, never zero.

const known = (format) => (value) => (value == null ? '–' : format(value));
const digits = (n) => String(n >= 100 ? Math.round(n) : Number(n.toPrecision(3)));

function scaled(n, step, units) {
  let i = 0;
  for (; n >= 999.5 && i < units.length - 1; i++) n /= step;
  return digits(n) + units[i];
}

export const count = known((n) => n.toLocaleString('en'));
export const short = known((n) => scaled(n, 1000, ['', 'k', 'M', 'G']));
export const bytes = known((n) => scaled(n, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB']));
export const millis = known((ms) => (ms < 120_000 ? scaled(ms, 1000, [' ms', ' s']) : seconds(ms / 1000)));
export const seconds = known((s) => {
  const [size, unit] = [[86400, 'd'], [3600, 'h'], [60, 'min']].find(([size]) => s >= 2 * size) ?? [1, 's'];
  return `${Math.max(0, Math.floor(s / size))} ${unit}`;
});
export const some = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;
export const clock = (at) => new Date(at).toLocaleTimeString('en-GB');

/** The time of day, with the date unless that is today. */
export function moment(at) {
  const date = new Date(at);
  return date.toDateString() === new Date().toDateString() ? clock(at) : `${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })} ${clock(at)}`;
}

export const clip = (text, most = 200) => (text.length > most ? `${text.slice(0, most)}…` : text);

const decode = (base64) => Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
const hex = (data, prefix) => Array.from(data, (b) => prefix + b.toString(16).padStart(2, '0')).join('');

/** Returns bytes as text, undefined if they are none. */
export function asText(data) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(data);
    return /[\0-\x08\x0b-\x1f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

export const bytesText = (data) => asText(data) ?? `${hex(data.slice(0, 512), ' ').trim()}${data.length > 512 ? ' …' : ''}`;

// A key is a string, or an object with its bytes in base64 if they are not UTF-8.
const keyBytes = (key) => decode(Object.values(key)[0]);
export const keyText = (key) => (typeof key === 'string' ? key : hex(keyBytes(key), '\\x'));
export const keyParameter = (key) => (typeof key === 'string' ? encodeURIComponent(key) : hex(keyBytes(key), '%'));

export const isBytes = (value) => typeof value?.$bytes === 'string' && Object.keys(value).length === 1;

export const isTime = (value) => typeof value?.$time === 'string' && Object.keys(value).length === 1;

/** A stored time in the browser's zone, to the second. */
export function timeText({ $time }) {
  const date = new Date($time);
  if ($time.startsWith('0001-01-01T00:00:00Z')) return 'zero time';
  return `${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year: 'numeric' })} ${clock(date)}`;
}

/** A value, or one of its fields, in a line. */
export function valueText(value) {
  if (value === undefined) return '';
  if (isBytes(value)) return clip(bytesText(decode(value.$bytes)));
  if (isTime(value)) return timeText(value);
  if (typeof value?.$structure === 'string' && typeof value.length === 'number') return clip(`${value.$structure.replace('_', ' ')} of ${value.length}`);
  return clip(typeof value === 'string' ? value : JSON.stringify(value, (_, inner) => (isTime(inner) ? timeText(inner) : inner)));
}

/** Indents JSON without parsing it, so that every number stays as it is written. */
export function indent(json) {
  let depth = 0;
  const line = () => `\n${'  '.repeat(depth)}`;
  return json.trim().replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]/g, (token) => {
    if (token.length > 1) return token;
    if (token === ':') return ': ';
    if (token !== ',') depth += '{['.includes(token) ? 1 : -1;
    return '}]'.includes(token) ? line() + token : token + line();
  });
}

/** Quotes a text as one word of a shell. */
export function word(text) {
  if (/^[\w./:-]+$/.test(text)) return text;
  return /["$`\\!]/.test(text) ? `'${text.replaceAll("'", "'\\''")}'` : `"${text}"`;
}

/** A command line that reaches the grid of a view. */
export const command = (view, args) => `spacegrid ${args}${view?.addr && view.addr !== '127.0.0.1:7381' ? ` --addr ${word(view.addr)}` : ''}`;
