// Draws the report of a chaos test from its facts (chaos/facts.py).
// The facts contain keys, values and the output of applications, so they enter the page only as text nodes.
"use strict";

const facts = JSON.parse(document.getElementById("facts").textContent);

// ---- Elements and text ----

// Return an element. `name` is a tag with optional classes, such as "p.note". Children that are null are left out.
function element(name, ...children) {
  const [tag, ...classes] = name.split(".");
  const made = document.createElement(tag);
  made.classList.add(...classes);
  made.append(...children.flat(Infinity).filter((child) => child !== null));
  return made;
}

function identified(id, made) {
  made.id = id;
  return made;
}

function section(id, title, note, ...children) {
  return identified(id, element("section", element("h2", title), element("p.note", note), ...children));
}

function folded(title, ...children) {
  return element("details", element("summary", title), ...children);
}

function table(titles, rows) {
  const head = element("tr", titles.map((title) => element("th", title)));
  return element("div.scroll", element("table", head, rows));
}

const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
const number = (value) => value.toLocaleString("en-US");
const counted = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
const sum = (values) => values.reduce((a, b) => a + b, 0);
const overPhases = (name) => sum(facts.phases.map((phase) => phase.total[name]));

function duration(ms) {
  if (ms === null) {
    return "–";
  }
  return ms >= 1000 ? `${Number((ms / 1000).toPrecision(3))} s` : `${Number(ms.toPrecision(ms < 100 ? 2 : 3))} ms`;
}

// ---- The verdict ----

const VERDICTS = {
  passed: ["✓", "Passed"], failed: ["✕", "Failed"], incomplete: ["?", "Incomplete"], interrupted: ["■", "Interrupted"],
};

const figure = (value, label, tone = "") => element(`div${value > 0 ? tone : ""}`, element("b", number(value)), label);

function verdict() {
  const total = facts.total;
  const violations = sum(facts.checks.map((check) => check.violations_count));
  return identified("verdict", element(
    `section.${facts.verdict}`,
    element("h1", element("span.badge", VERDICTS[facts.verdict].join(" ")), facts.script),
    identified("summary", element("p", facts.summary)),
    element("p.note", `${facts.description} ${facts.cluster}, ${facts.duration_s.toFixed(1)} s.`),
    element("p.note", "Judged as ", element("b", facts.consistency.text), `. ${facts.consistency.rule}`),
    facts.failure === null ? null : element("pre", facts.failure),
    element(
      "div.figures",
      figure(violations, "violations", ".failed"),
      figure(total.ok, "successful requests of the tool's clients"),
      figure(total.refused + total.uncertain + total.unreached, "failed requests of the tool's clients"),
      figure(total.stale_reads, "allowed stale reads", ".allowed"),
      figure(overPhases("hints_stored"), "hints"),
      figure(overPhases("read_repairs"), "read repairs"),
      figure(overPhases("reads_with_siblings"), "reads with siblings"),
    ),
    element("p.note", "The tool's clients keep sending requests to nodes that are down or cut off, and never retry. " +
      "A failed request is a violation only if its node should have served it."),
  ));
}

// ---- Violations, and stale reads ----

// Return one row for each operation, with a bar from its request to its reply over the shaded phases.
function timeline(operations) {
  const first = Math.min(...operations.map((one) => one.begin_s));
  const last = Math.max(...operations.map((one) => one.end_s));
  const margin = Math.max((last - first) * 0.05, 0.0001);
  const [from, to] = [Math.max(0, first - margin), last + margin];
  const digits = to - from < 0.1 ? 4 : 3;
  const placed = (name, { begin_s, end_s }) => {
    const made = element(name);
    made.style.left = `${(100 * (Math.max(begin_s, from) - from)) / (to - from)}%`;
    made.style.width = `${(100 * (Math.min(end_s, to) - Math.max(begin_s, from))) / (to - from)}%`;
    return made;
  };
  const phases = facts.phases.filter((phase) => phase.end_s > from && phase.begin_s < to);
  const rows = operations.map((one, index) => [
    element("b", one.node),
    element("code", `${one.command} → `, element("b", one.reply)),
    element("span.note", `at ${one.begin_s.toFixed(digits)} s, took ${duration(1000 * (one.end_s - one.begin_s))}`),
    element(
      "div.track",
      phases.map((phase) => placed(`div.${phase.kind}`, phase)),
      placed(index === operations.length - 1 ? "div.bar.latest" : "div.bar", one),
    ),
  ]);
  const ticks = [from, (from + to) / 2, to].map((time) => element("span.note", `${time.toFixed(digits)} s`));
  return element("div.operations", rows, element("div.axis", ticks));
}

function problemGroup(tone, title, problems, count) {
  const cards = problems.map((problem) =>
    element("div.problem", element("p", problem.message), problem.operations.length ? timeline(problem.operations) : null));
  const rest = `${cards.length - 1} more` + (count > cards.length ? ` of ${number(count)}` : "");
  return element(`div.group.${tone}`, title, cards.slice(0, 1), cards.length > 1 ? folded(rest, cards.slice(1)) : null);
}

function violations() {
  const groups = facts.checks.filter((check) => check.passed === false).map((check) => {
    const result = check.checked > 0 ? counted(check.violations_count, "violation") : "Nothing was checked";
    const title = element("h3", element("span.mark", result), ` of “${check.name}”`);
    return problemGroup("failed", title, check.violations, check.violations_count);
  });
  const note = "Each violation shows only the operations that contradict each other, and the nodes that received them.";
  return groups.length ? section("violations", "Violations", note, groups) : null;
}

function staleReads() {
  const groups = facts.checks.filter((check) => check.allowed_count > 0).map((check) => {
    const title = element("h3", element("span.mark", `${number(check.allowed_count)} allowed`), ` in “${check.name}”`);
    return problemGroup("allowed", title, check.allowed, check.allowed_count);
  });
  const note = "These reads missed an acknowledged write, which the configured consistency allows.";
  return groups.length ? section("stale", "Stale reads", note, groups) : null;
}

// ---- Plots ----

const OUTCOMES = [
  ["ok", "successful", (one) => Math.max(0, one.ok - one.stale_reads)],
  ["stale", "stale", (one) => one.stale_reads],
  ["refused", "refused", (one) => one.refused],
  ["uncertain", "uncertain", (one) => one.uncertain],
  ["unreached", "not sent", (one) => one.unreached],
];
const LATENCIES = [
  ["median", "median", (one) => one.p50_ms],
  ["tail", "99th percentile", (one) => one.p99_ms],
];

// A Chart.js plugin that shades the phases, numbers them above the first row, and marks the violations of a node.
const phaseShades = {
  id: "phases",
  beforeDatasetsDraw({ ctx, chartArea: area, scales: { x } }, _, options) {
    ctx.save();
    ctx.font = "600 11px system-ui, sans-serif";
    ctx.textAlign = "center";
    facts.phases.forEach((phase, index) => {
      const [left, right] = [x.getPixelForValue(phase.begin_s), x.getPixelForValue(phase.end_s)];
      ctx.fillStyle = color(phase.kind);
      ctx.fillRect(left, 0, right - left, area.bottom);
      ctx.fillStyle = color("line");
      ctx.fillRect(left, 0, 1, area.bottom);
      if (options.isFirst && right - left > 8) {
        ctx.fillStyle = color("text");
        ctx.fillText(index + 1, (left + right) / 2, 14);
      }
    });
    ctx.restore();
  },
  afterDatasetsDraw({ ctx, chartArea: area, scales: { x } }, _, options) {
    ctx.save();
    ctx.fillStyle = color("bad");
    ctx.font = "11px system-ui, sans-serif";
    ctx.textAlign = "center";
    for (const time of options.marks) {
      ctx.fillText("▼", Math.min(x.getPixelForValue(time), area.right), area.top + 2);
    }
    ctx.restore();
  },
};

function violationTimes(node) {
  const reads = facts.checks.flatMap((check) => check.violations).map((problem) => problem.operations.at(-1));
  return reads.filter((one) => one?.node === node).map((one) => one.end_s);
}

// Return the element of one plot. `kind` has the Chart.js type, the series, the y axis and the format of a value.
// `row` has the name, the intervals and the violations of a node or the application, and its place among the rows.
function plot(row, kind) {
  const { isFirst, isLast } = row;
  const step = facts.series.interval_s;
  const canvas = element("canvas");
  canvas.setAttribute("role", "img");
  canvas.setAttribute("aria-label", `${kind.title} of ${row.name}`);
  const datasets = kind.series.map(([name, label, read]) => ({
    label,
    data: row.intervals.map((one, index) => ({ x: (index + 0.5) * step, y: kind.scaled(read(one)) })),
    backgroundColor: () => color(name),
    borderColor: () => color(name),
    ...kind.style,
  }));
  const ticks = { color: () => color("muted"), font: { size: 11 }, maxRotation: 0 };
  const phaseAt = (time) => facts.phases.findLast((phase) => phase.begin_s <= time)?.name ?? "";
  const options = {
    animation: false,
    maintainAspectRatio: false,
    layout: { autoPadding: false, padding: { right: 14, top: isFirst ? 26 : 8, bottom: isLast ? 0 : 6 } },
    interaction: { mode: "index", intersect: false },
    scales: {
      x: {
        type: "linear", min: 0, max: facts.duration_s, offset: false, display: isLast,
        grid: { display: false, offset: false, drawBorder: false },
        ticks: { ...ticks, includeBounds: false, callback: (value) => `${value} s` },
        stacked: kind.y.stacked,
        afterFit: (axis) => (axis.paddingRight = 0),
      },
      y: {
        ...kind.y,
        grid: { color: () => color("line"), drawBorder: false, drawTicks: false },
        ticks: { ...ticks, padding: 6, ...kind.y.ticks },
        afterFit: (axis) => (axis.width = 54),
      },
    },
    plugins: {
      legend: { display: false },
      phases: { isFirst, marks: row.marks },
      tooltip: {
        filter: (item) => item.parsed.y > 0,
        callbacks: {
          title: ([item]) => (item ? `${item.parsed.x.toFixed(1)} s: ${phaseAt(item.parsed.x)}` : ""),
          label: (item) => `${item.dataset.label}: ${kind.format(item.parsed.y)}`,
        },
      },
    },
  };
  // Chart.js measures the canvas, which must be in the page by then.
  queueMicrotask(() => new Chart(canvas, { type: kind.type, data: { datasets }, options, plugins: [phaseShades] }));
  return element(`div.plot${isFirst ? ".first" : ""}${isLast ? ".last" : ""}`, canvas);
}

// Return the two kinds of plots. All rows of `intervals` share the scales, so that they can be compared.
function plotKinds(intervals, outcomes) {
  const step = facts.series.interval_s;
  const most = Math.max(1, ...intervals.map((one) => sum(outcomes.map(([, , read]) => read(one)))));
  const latencies = intervals.flatMap((one) => [one.p50_ms, one.p99_ms]).filter((ms) => ms > 0);
  const low = Math.floor(Math.log10(Math.min(1, ...latencies)));
  const high = Math.ceil(Math.log10(Math.max(10, ...latencies)));
  const powers = Array.from({ length: high - low + 1 }, (_, index) => ({ value: 10 ** (low + index) }));
  return [
    {
      title: "Requests per second",
      type: "bar",
      series: outcomes,
      style: { barPercentage: 1, categoryPercentage: 1 },
      scaled: (count) => count / step,
      format: (rate) => `${number(Math.round(rate))} per second`,
      y: { stacked: true, min: 0, max: most / step, ticks: { maxTicksLimit: 4, includeBounds: false } },
    },
    {
      title: "Latency of successful requests",
      type: "line",
      series: LATENCIES,
      style: { borderWidth: 1.5, pointRadius: 0.8 },
      scaled: (ms) => ms,
      format: duration,
      y: {
        type: "logarithmic", min: 10 ** low, max: 10 ** high,
        afterBuildTicks: (axis) => (axis.ticks = powers.map((tick) => ({ ...tick }))),
        ticks: { callback: duration, autoSkip: false },
      },
    },
  ];
}

function legend(kind) {
  const entries = kind.series.map(([name, label]) => {
    const swatch = element("i");
    swatch.style.background = `var(--${name})`;
    return element("span", swatch, label);
  });
  return element("div", element("h3", kind.title), element("div.legend", entries));
}

function chips() {
  return element("div.chips", facts.phases.map((phase, index) => element(`span.chip.${phase.kind}`, element("b", index + 1), phase.name)));
}

function plots() {
  const kinds = plotKinds(Object.values(facts.series.nodes).flat(), OUTCOMES);
  const rows = facts.nodes.map((name, index) => {
    const [isFirst, isLast] = [index === 0, index === facts.nodes.length - 1];
    const row = { name, intervals: facts.series.nodes[name], marks: violationTimes(name), isFirst, isLast };
    return [element("b", name), kinds.map((kind) => plot(row, kind))];
  });
  const marks = facts.nodes.some((node) => violationTimes(node).length) ? " ▼ marks a violation; those at the right edge were found after the run." : "";
  const note = `Faults are shaded red, and healing yellow.${marks}`;
  return section("plots", "What the tool's clients saw at each node", note, chips(),
    element("div.plots", element("span"), kinds.map(legend), rows));
}

// ---- The application ----

const ERROR_COLORS = 5;
const ROLES = { run: "Application", check: "Check", step: "Step" };

// The most frequent kinds of errors have their own colors, and the others share the last one.
function errorSeries() {
  const kinds = Object.keys(facts.application_total.errors);
  const groups = kinds.map((kind) => [kind]);
  if (kinds.length > ERROR_COLORS) {
    groups.splice(ERROR_COLORS - 1, Infinity, kinds.slice(ERROR_COLORS - 1));
  }
  return groups.map((group, index) => [
    `error${index}`,
    group.length > 1 ? "other errors" : group[0],
    (one) => sum(Object.entries(one.errors).filter(([kind]) => group.includes(kind)).map(([, count]) => count)),
  ]);
}

function applicationPlots() {
  const intervals = facts.series.application;
  const [requests, latency] = plotKinds(intervals, [["ok", "successful", (one) => one.ok]]);
  latency.style.pointRadius = 1.6; // An application can be idle for whole intervals.
  const events = {
    ...requests,
    title: "Errors and reconnections",
    series: [...errorSeries(), ["median", "reconnection", (one) => one.reconnections]],
    scaled: (count) => count,
    format: number,
    y: { stacked: true, min: 0, suggestedMax: 2, ticks: { maxTicksLimit: 4, precision: 0 } },
  };
  const row = { name: "the application", intervals, marks: [], isFirst: true, isLast: true };
  return element("div.plots.own", [requests, events, latency].map((kind) => element("div", legend(kind), plot(row, kind))));
}

function applicationTables() {
  const total = facts.application_total;
  const cell = (value) => element(value ? "td" : "td.zero", number(value));
  const kinds = Object.keys(total.errors);
  const rows = facts.phases.map(({ name, kind, application: one }, index) => element(
    `tr.${kind}`,
    element("td", `${index + 1}. ${name}`),
    [one.requests, one.ok, ...kinds.map((error) => new Map(Object.entries(one.errors)).get(error) ?? 0), one.reconnections].map(cell),
    [one.p50_ms, one.p99_ms].map((ms) => element("td", duration(ms)))));
  const examples = kinds.map((kind) => element("tr", element("td", kind), element("td", element("code", total.examples[kind]))));
  return [
    table(["Phase", "Requests", "OK", ...kinds, "Reconnections", "Median", "p99"], rows),
    kinds.length ? element("div.group", element("h3", "The first error of each kind"), element("table.text", examples)) : null,
  ];
}

function applicationTraffic() {
  const total = facts.application_total;
  const figures = element(
    "div.figures",
    figure(total.requests, "requests of your application"),
    figure(sum(Object.values(total.errors)), "errors of your application", ".failed"),
    figure(total.connections, "connections"),
    figure(total.reconnections, "reconnections"),
    element("div", element("b", duration(total.p50_ms)), "median latency"),
    element("div", element("b", duration(total.p99_ms)), "99th percentile"));
  return [figures, chips(), applicationPlots(), applicationTables()];
}

function applicationOutput() {
  const parts = facts.phases.map((phase, index) => (phase.output.length === 0 ? null : element(
    `div.${phase.kind}`,
    element("span.note", `${index + 1}. ${phase.name}${phase.is_output_whole ? "" : " (the last lines)"}`),
    element("pre", phase.output.join("\n")))));
  return parts.some(Boolean) ? element("div.group", element("h3", "Output in each phase"), element("div.output", parts)) : null;
}

function application() {
  const commands = facts.application.map((one) => {
    const result = one.status === null ? "was stopped" : one.problem ?? `exit status ${one.status}`;
    // The output of an application that has passed is shown by phase.
    const text = one.role === "run" && !one.status ? one.note : one.output_tail;
    return element(
      `div.problem.${{ 0: "passed", null: "interrupted" }[one.status] ?? "failed"}`,
      element("h3", `${ROLES[one.role]} `, element("span.mark", result)),
      element("code", one.command),
      text ? element("pre", text) : null);
  });
  const total = facts.application_total;
  const hasTraffic = total !== null && total.connections + Object.keys(total.errors).length > 0;
  const parts = [...commands, hasTraffic ? applicationTraffic() : null, applicationOutput()].filter(Boolean);
  const note = "Requests are counted between the application and the nodes. The latency omits blocking commands.";
  return parts.length ? section("application", "Your application", note, parts) : null;
}

// ---- Tables ----

const COLUMNS = [
  ["OK", "ok"], ["Refused", "refused"], ["Uncertain", "uncertain"], ["Not sent", "unreached"],
  ["Median", "p50_ms"], ["p99", "p99_ms"], ["Stale reads", "stale_reads"],
  ["Hints stored", "hints_stored"], ["Hints merged", "hints_merged"], ["Hints delivered", "hints_delivered"],
  ["Read repairs", "read_repairs"],
  ["Anti-entropy keys", "anti_entropy_keys"], ["Reads with siblings", "reads_with_siblings"],
  ["Most siblings", "siblings_max"],
];

function countCells(counts) {
  return COLUMNS.map(([, name]) =>
    element(counts[name] ? "td" : "td.zero", name.endsWith("_ms") ? duration(counts[name]) : number(counts[name])));
}

function remarks(counts) {
  return [counts.silent ? "did not answer" : null, counts.restarted ? "restarted" : null].filter(Boolean).join(", ");
}

function phases() {
  const titles = ["Phase", ...COLUMNS.map(([title]) => title)];
  const phaseRow = (phase, index, more = "") => element(
    `tr.${phase.kind}${more}`,
    element("td", `${index + 1}. ${phase.name}`, " ", element("span.note", `${(phase.end_s - phase.begin_s).toFixed(1)} s`)),
    countCells(phase.total));
  const nodeRows = (phase) => facts.nodes.map((node) => element(
    "tr.node", element("td", node, element("span.note", remarks(phase.nodes[node]))), countCells(phase.nodes[node])));
  const silent = facts.nodes.filter((node) => facts.phases.some((phase) => phase.nodes[node].silent));
  const caveat = silent.length ? ` At times, ${silent.join(", ")} did not answer. Such a node's counts appear when it answers again.` : "";
  return section("phases", "Phases", `Hints and repairs are counted by the nodes, and the rest by the clients. A hint is merged when a later one has the same key.${caveat}`,
    table(titles, facts.phases.map((phase, index) => phaseRow(phase, index))),
    folded("By node", table(titles, facts.phases.map((phase, index) => [phaseRow(phase, index, ".sum"), nodeRows(phase)]))));
}

function checks() {
  const cell = (value) => element(value ? "td" : "td.zero", number(value));
  const result = (check) => ({ true: "passed", false: "failed", null: "incomplete" })[check.passed];
  const rows = facts.checks.map((check) => element(
    `tr.${result(check)}`,
    element("td", element("span.mark", VERDICTS[result(check)][0]), check.name,
      check.not_checked_because ? element("span.note", "could not be checked") : null),
    [check.checked, check.allowed_count, check.violations_count].map(cell)));
  const note = "The clients never retry, and record every reply. After the run, every key is read through every node.";
  return rows.length ? section("checks", "Checks", note, table(["Check", "Checked", "Allowed", "Violations"], rows)) : null;
}

function events() {
  const rows = facts.events.map((event) => element("tr", element("td", `${event.time_s.toFixed(2)} s`), element("td", event.text)));
  const links = facts.files.map((name) => Object.assign(element("a", name), { href: `./${encodeURIComponent(name)}` }));
  const started = facts.started.replace("T", " ").replace("+00:00", " UTC");
  return section("events", "Events", `The run began at ${started}, with the seed ${facts.seed}.`,
    element("table.text", rows),
    facts.replay ? element("div.group", element("h3", "Run it again"), element("pre", facts.replay)) : null,
    links.length ? element("div.group", element("h3", "History and logs"), element("p", links.flatMap((link) => [link, " "]))) : null);
}

document.title = `${VERDICTS[facts.verdict][1]}: ${facts.script} · Ringfort chaos test`;
document.querySelector("main").append(
  ...[verdict(), violations(), application(), plots(), phases(), staleReads(), checks(), events()].filter(Boolean));
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
  Object.values(Chart.instances).forEach((chart) => chart.update());
});
