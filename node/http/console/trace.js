// Draws one trace as a timeline: that of a command which is run here, or a line of the trace file.

import { request } from "./api.js";
import { badge, byId, element, memberColor, swatch } from "./dom.js";
import * as format from "./format.js";

const TICKS = 4;
const INDENT_MAX = 16;

const form = byId("trace-form");

const milliseconds = (ns) => (ns / 1e6).toFixed(3);
const attribute = (owner, name) => owner?.attributes?.find(({ key }) => key === name)?.value.stringValue;

// Return the spans of an OTLP export request in depth-first order. The times count from the first
// start, because a number cannot hold the nanoseconds since 1970.
function spansOf(otlp) {
  const raw = otlp.resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans.flatMap((scope) => scope.spans.map((span) => ({ ...span, node: attribute(resource, "service.instance.id") }))));
  const zero = raw.map((span) => BigInt(span.startTimeUnixNano)).reduce((a, b) => (a < b ? a : b));
  const spans = raw
    .map((span) => ({ ...span, start: Number(BigInt(span.startTimeUnixNano) - zero), end: Number(BigInt(span.endTimeUnixNano) - zero) }))
    .sort((a, b) => a.start - b.start || (a.spanId < b.spanId ? -1 : 1));
  const children = new Map(spans.map((span) => [span.spanId, []]));
  const roots = [];

  for (const span of spans) {
    (children.get(span.parentSpanId) ?? roots).push(span);
  }
  const visit = (span, depth) => [{ ...span, depth }, ...children.get(span.spanId).splice(0).flatMap((child) => visit(child, depth + 1))];
  return roots.flatMap((root) => visit(root, 0));
}

function row(span, tone, length, replied) {
  const [receiver, detail] = [attribute(span, "ringfort.receiver"), attribute(span, "ringfort.detail")];
  const name = element("td", span.name, receiver ? element("small", `to ${receiver}`) : "", detail ? element("small", detail) : "",
                       span.status?.message ? badge("bad", span.status.message) : "");
  const bar = element(receiver ? "div.message" : "div");
  const track = element("td.track", bar);

  name.style.paddingLeft = `${14 * Math.min(span.depth, INDENT_MAX)}px`;
  bar.style.left = `${(100 * span.start) / length}%`;
  bar.style.width = `${(100 * (span.end - span.start)) / length}%`;
  track.style.setProperty("--tone", `var(--${tone})`);
  track.style.setProperty("--replied", `${(100 * replied) / length}%`);
  track.title = `From ${milliseconds(span.start)} to ${milliseconds(span.end)} ms`;
  return element("tr", name, element("td", swatch(tone), span.node), element("td.number", milliseconds(span.end - span.start)), track);
}

function timeline(otlp) {
  const spans = spansOf(otlp);
  const [root] = spans;
  const nodes = [...new Set(spans.map((span) => span.node))].sort();
  const length = Math.max(1, ...spans.map((span) => span.end));
  const ticks = Array.from({ length: TICKS + 1 }, (_, i) => element("span", `${milliseconds((length * i) / TICKS)}${i === TICKS ? " ms" : ""}`));
  const isCut = attribute(root, "ringfort.dropped_spans") !== undefined;

  return [
    element("h3", `${root.name} took ${milliseconds(root.end)} ms `,
            element("small", `${format.plural(spans.length, "span")} on ${format.plural(nodes.length, "node")} · trace ${root.traceId} `),
            isCut ? badge("warning", "some spans were dropped") : ""),
    element("div.scroll", element("table",
      element("tr", element("th", "Span"), element("th", "Node"), element("th.number", "ms"), element("th", element("div.ticks", ...ticks))),
      ...spans.map((span) => row(span, memberColor(nodes.indexOf(span.node)), length, root.end)))),
    element("p.muted", "A thin bar is a message in flight. The shaded area is the time after the reply."),
  ];
}

// An argument is a word, which may end with a part in double or single quotes.
const ARGUMENT = /[ \t]*(?=[^ \t])([^ \t"']*)(?:"((?:\\[^]|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?![^ \t])/gy;
const ESCAPES = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

function unescapeQuoted(text) {
  return [...text.matchAll(/\\x([0-9a-fA-F]{2})|\\([^])|[^\\]+/gu)]
    .flatMap(([plain, hex, escaped]) => (hex ? format.fromHex(hex) : format.encode(escaped ? ESCAPES[escaped] ?? escaped : plain)));
}

// Return the arguments of a command line, with the quoting of redis-cli.
function argumentsOf(line) {
  const matches = [...line.matchAll(ARGUMENT)];

  if (matches.map(([text]) => text).join("") !== line) {
    throw new Error("A quote is not closed, or no space follows it.");
  }
  return matches.map(([, word, double = "", single = ""]) => [...format.encode(word + single.replaceAll("\\'", "'")), ...unescapeQuoted(double)]);
}

async function run(line) {
  if (line.startsWith("{")) {
    try {
      return timeline(JSON.parse(line));
    } catch {
      throw new Error("This is not a complete line of a trace file.");
    }
  }
  const response = await request("POST", `console/api/trace?db=${form.db.value}`, argumentsOf(line).map(format.toHex).join(","))
    .catch((error) => {
      throw error.status === 0 ? new Error("There was no reply in time. The command may have run.") : error;
    });
  const result = await response.json();
  const reply = format.escapeText(format.bytesOfMember(result, "reply"));
  return [element("div.sibling", element("small", "Reply"), element("code", reply)), ...timeline(result.trace)];
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  if (form.ariaBusy !== "true") {
    form.ariaBusy = true;
    const content = await run(form.command.value.trim()).catch((error) => (error.status === 401 ? [] : [element("p.error", error.message)]));
    form.ariaBusy = false;
    byId("timeline").replaceChildren(...content);
  }
});

// The reply can arrive between the clicks of a double-click, or while Enter is held down.
form.querySelector("button").addEventListener("click", (event) => event.detail > 1 && event.preventDefault());
form.addEventListener("keydown", (event) => event.key === "Enter" && event.repeat && event.preventDefault());
