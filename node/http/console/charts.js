// The charts of requests, latency and errors, drawn with Chart.js.

import { byId, color, legendItem } from "./dom.js";
import * as format from "./format.js";

// A series is [field of a sample, label, color]. `top` is the lowest maximum of the y axis.
const CHARTS = [
  {
    id: "chart-requests", stacked: true, top: 10, format: format.compact,
    series: [["reads", "Reads", "series-0"], ["writes", "Writes", "series-1"], ["transactions", "Transactions", "series-2"]],
  },
  {
    id: "chart-latency", stacked: false, top: 1000, format: format.latency,
    series: [["p50_us", "Median", "series-0"], ["p99_us", "p99", "series-2"]],
  },
  {
    id: "chart-errors", stacked: true, top: 4, format: format.compact,
    series: [["rejected", "Rejected", "bad"], ["uncertain", "Uncertain", "warning-fill"], ["client_errors", "Client", "series-5"]],
  },
];

const charts = new Map();

// Return about four round times between the ends of an axis.
function timeTicks({ min, max }) {
  const step = [20e3, 60e3, 300e3].find((size) => (max - min) / size <= 5);
  const ticks = [];
  for (let value = Math.ceil(min / step) * step; value <= max; value += step) {
    ticks.push({ value });
  }
  return ticks;
}

// Show the seconds only on an axis whose ticks are less than a minute apart.
function timeLabel(ms, index, ticks) {
  return ticks.every((tick) => tick.value % 60e3 === 0) ? format.clock(ms).slice(0, 5) : format.clock(ms);
}

function create(spec) {
  const canvas = byId(spec.id);
  const textColor = () => color("muted");
  const legend = spec.series.map(([, label, colorName]) => legendItem(colorName, label));

  canvas.closest(".card").querySelector(".legend").append(...legend);
  Chart.defaults.font.family = getComputedStyle(canvas).fontFamily;
  Chart.defaults.font.size = 11;
  return new Chart(canvas, {
    type: "line",
    data: { datasets: spec.series.map(([, label]) => ({ label, data: [] })) },
    options: {
      animation: false,
      maintainAspectRatio: false,
      interaction: { mode: "index", intersect: false },
      elements: { point: { radius: 0 }, line: { borderWidth: 1.5, borderJoinStyle: "round" } },
      scales: {
        x: {
          type: "linear",
          grid: { display: false, drawBorder: false },
          afterBuildTicks: (axis) => { axis.ticks = timeTicks(axis); },
          ticks: { color: textColor, maxRotation: 0, callback: timeLabel },
        },
        y: {
          min: 0,
          suggestedMax: spec.top,
          stacked: spec.stacked,
          grid: { color: () => color("line"), drawBorder: false, tickLength: 0 },
          ticks: { color: textColor, maxTicksLimit: 5, padding: 6, callback: spec.format },
        },
      },
      plugins: {
        legend: { display: false },
        tooltip: {
          callbacks: {
            title: ([item]) => format.clock(item.parsed.x),
            label: (item) => ` ${item.dataset.label}: ${spec.format(item.parsed.y)}`,
          },
        },
      },
    },
  });
}

function updateDataset(dataset, spec, index, samples) {
  const [field, , colorName] = spec.series[index];
  const tone = color(colorName);
  // An idle interval has a rate of 0, but no latency.
  const points = samples.map((sample) => ({ x: sample.time_ms, y: spec.stacked ? sample[field] : sample[field] || null }));

  Object.assign(dataset, {
    data: points,
    borderColor: tone,
    backgroundColor: `${tone}40`,
    fill: spec.stacked && (index === 0 ? "origin" : "-1"),
    // A stacked series has no outline where it is 0, because that would hide the one below it.
    segment: { borderColor: (line) => (line.p0.parsed.y || line.p1.parsed.y ? tone : "transparent") },
    pointRadius: points.map((point, i) => (point.y && points[i - 1]?.y === null && !points[i + 1]?.y ? 1.5 : 0)),
  });
}

// Draw the last `seconds` of `history`, which is ordered by time and not empty.
export function drawCharts(history, seconds) {
  const max = history.at(-1).time_ms;
  const min = max - seconds * 1000;
  const samples = history.filter((sample) => sample.time_ms >= min);

  for (const spec of CHARTS) {
    const chart = charts.get(spec) ?? create(spec);
    charts.set(spec, chart);
    chart.data.datasets.forEach((dataset, index) => updateDataset(dataset, spec, index, samples));
    Object.assign(chart.options.scales.x, { min, max });
    chart.update();
  }
}
