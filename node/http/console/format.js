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

// Return a reply of PTTL.
export const ttl = known((ms) => (ms < 0 ? "none" : duration(ms)));

export const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");

// Return the time of day, with the date unless that is today.
export function time(ms) {
  const date = new Date(ms);
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? clock(ms) : `${date.toLocaleDateString("en", { month: "short", day: "numeric" })} ${clock(ms)}`;
}

// ---- Binary strings ----

export const encode = (text) => [...new TextEncoder().encode(text)];
export const decode = (list) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(Uint8Array.from(list));
const hexOfByte = (byte) => byte.toString(16).padStart(2, "0");
const escapeBytes = (list) => list.map((byte) => `\\x${hexOfByte(byte)}`).join("");
const codesOf = (text) => Uint8Array.from(text, (character) => character.charCodeAt(0));

export const toHex = (list) => Array.from(list, hexOfByte).join("");
export const fromHex = (hex) => (hex.match(/../g) ?? []).map((pair) => parseInt(pair, 16));
export const fromBase64 = (text) => codesOf(atob(text));

// Return the bytes of the member `name` of a response, which is either text or base64.
export function bytesOfMember(object, name) {
  return name in object ? encode(object[name]) : fromBase64(object[`${name}_base64`]);
}

// In a string with one character per byte: a run of valid UTF-8 (RFC 3629, section 4), or one other byte.
const UTF8_RUN = new RegExp("((?:[\\0-\\x7f]|(?:[\\xc2-\\xdf]|\\xe0[\\xa0-\\xbf]|\\xed[\\x80-\\x9f]|(?:[\\xe1-\\xec\\xee\\xef]|" +
  "\\xf0[\\x90-\\xbf]|[\\xf1-\\xf3][\\x80-\\xbf]|\\xf4[\\x80-\\x8f])[\\x80-\\xbf])[\\x80-\\xbf])+)|[^]", "g");

// A name hides no character, except the joiners and tags within emoji and within words of scripts such as Persian.
const HIDDEN_IN_NAME = /\\(?=x[0-9a-fA-F]{2})|(?!(?<=[^\0-\x7f])(?:\u200c|\u200d|[\u{e0020}-\u{e007f}]))[\p{C}\p{Zl}\p{Zp}]/gu;
// A text hides neither control characters nor those that reverse the text that follows.
const HIDDEN_IN_TEXT = /(?![\n\t]|\r\n)[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069\ufeff]/gu;

const charactersOf = (list) => Array.from(list, (byte) => String.fromCharCode(byte)).join("");
const escapeCharacter = (character) => escapeBytes(encode(character));

function escapeMatches(list, pattern) {
  const escapeRun = (run) => decode(codesOf(run)).replace(pattern, escapeCharacter);
  return charactersOf(list).replace(UTF8_RUN, (match, run) => (run === undefined ? escapeBytes([match.charCodeAt(0)]) : escapeRun(run)));
}

// Return bytes as one line of text. Invalid UTF-8, characters that are invisible or change the
// direction of the text, and a backslash that would begin an escape, become \xNN.
export const escapeBinary = (list) => escapeMatches(list, HIDDEN_IN_NAME);

// Like escapeBinary, for reading rather than for typing back: line ends, tabs and soft hyphens stay.
export const escapeText = (list) => escapeMatches(list, HIDDEN_IN_TEXT);

// Return the beginning of a longer text, without the character that the cut has split.
export function wholeCharacters(list) {
  const [part = ""] = charactersOf(list.slice(-3)).match(/(?:[\xc2-\xf4]|[\xe0-\xf4][\x80-\xbf]|[\xf0-\xf4][\x80-\xbf]{2})$/) ?? [];
  return list.slice(0, list.length - part.length);
}

// Return `escape` of the first bytes of a text of `size` bytes, with an ellipsis if there are more.
export const beginning = (escape, list, size) => (list.length < size ? `${escape(wholeCharacters(list))}…` : escape(list));

// Return lines of 16 bytes, each with its offset, in hexadecimal and in ASCII.
export function hexDump(list, offset) {
  const line = (_, i) => {
    const part = [...list.slice(16 * i, 16 * i + 16)];
    const ascii = part.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".")).join("");
    return `${(offset + 16 * i).toString(16).padStart(8, "0")}  ${part.map(hexOfByte).join(" ").padEnd(47)}  ${ascii}`;
  };
  return Array.from({ length: Math.ceil(list.length / 16) }, line).join("\n");
}

// Return the bytes of a JSON object or array as text with indentation, or null for any other bytes. The
// tokens are kept as they are, because JSON.parse rounds large numbers and drops repeated names.
export function indentJson(list) {
  let depth = 0;
  const newLine = (change) => `\n${"  ".repeat(Math.min(depth += change, 20))}`;
  const spaced = (token) => (/^[[{]$/.test(token) ? token + newLine(1) : /^[\]}]$/.test(token) ? newLine(-1) + token
    : token === "," ? token + newLine(0) : token === ":" ? ": " : token);
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.from(list));
    const tokens = typeof JSON.parse(text) === "object" ? text.match(/"[^"\\]*(?:\\[^][^"\\]*)*"|\{\}|\[\]|[[\]{},:]|[^\s[\]{},:"]+/g) : [];
    return tokens.map(spaced).join("").replace(HIDDEN_IN_TEXT, escapeCharacter) || null;
  } catch {
    return null;
  }
}

// The inverse of escapeBinary.
export function unescapeBinary(text) {
  return text.split(/\\x([0-9a-fA-F]{2})/).flatMap((part, i) => (i % 2 === 1 ? fromHex(part) : encode(part)));
}
