// Formats numbers, times and binary strings. An unknown figure is shown as a dash.

const known = (format) => (value) => (value === undefined || value === null ? "–" : format(value));
const threeDigits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

export const integer = known((value) => Math.round(value).toLocaleString("en"));
export const compact = known((value) => threeDigits.format(value));
export const percent = known((value) => `${integer(value)}%`);
export const plural = (count, noun) => `${integer(count)} ${noun}${count === 1 ? "" : "s"}`;

export const bytes = known((size) => {
  const units = ["B", "KB", "MB", "GB", "TB", "PB"];
  let unit = 0;
  for (; size >= 999.5 && unit + 1 < units.length; unit++) {
    size /= 1024;
  }
  return `${compact(size)} ${units[unit]}`;
});

export const latency = known((us) => (us < 999500 ? `${compact(us / 1e3)} ms` : `${compact(us / 1e6)} s`));

export const duration = known((ms) => {
  const units = [["d", 86400e3], ["h", 3600e3], ["min", 60e3]];
  const [name, size] = units.find((unit) => ms >= 2 * unit[1]) ?? ["s", 1e3];
  return `${Math.round(ms / size)} ${name}`;
});

export const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");

// Return the time of day, with the date unless that is today.
export function time(ms) {
  const date = new Date(ms);
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? clock(ms) : `${date.toLocaleDateString("en", { month: "short", day: "numeric" })} ${clock(ms)}`;
}

// ---- Binary strings ----

const encode = (text) => [...new TextEncoder().encode(text)];
const hexOfByte = (byte) => byte.toString(16).padStart(2, "0");
const escapeBytes = (list) => list.map((byte) => `\\x${hexOfByte(byte)}`).join("");

export const toHex = (list) => list.map(hexOfByte).join("");
export const fromHex = (hex) => (hex.match(/../g) ?? []).map((pair) => parseInt(pair, 16));

// Return the bytes of the member `name` of a response, which is either text or base64.
export function bytesOfMember(object, name) {
  return name in object ? encode(object[name]) : [...atob(object[`${name}_base64`])].map((c) => c.charCodeAt(0));
}

// Return bytes as text. Invalid UTF-8, and characters that are invisible or change the direction of
// the text, become \xNN.
export function escapeBinary(list) {
  let text;
  try {
    text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(list));
  } catch {
    const isPlain = (byte) => byte >= 0x20 && byte < 0x7f && byte !== 0x5c;
    return list.map((byte) => (isPlain(byte) ? String.fromCharCode(byte) : escapeBytes([byte]))).join("");
  }
  return text.replace(/[\\\p{C}\p{Zl}\p{Zp}]/gu, (character) => escapeBytes(encode(character)));
}

// The inverse of escapeBinary.
export function unescapeBinary(text) {
  return text.split(/\\x([0-9a-fA-F]{2})/).flatMap((part, i) => (i % 2 === 1 ? fromHex(part) : encode(part)));
}
