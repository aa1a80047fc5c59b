// <relay-chart> draws a series of attempts. See the documentation of the Go package.
(() => {
  "use strict";

  const number = (n) => n.toLocaleString("en");
  const compact = (n) => n.toLocaleString("en", { notation: "compact" });
  const millis = (ms) => ms >= 1000 ? `${+(ms / 1000).toFixed(1)} s` : `${+ms.toFixed(ms < 10 ? 1 : 0)} ms`;
  const bytes = (n) => {
    const power = Math.min(4, Math.floor(Math.log10(Math.max(1, n)) / 3));
    return `${+(n / 1000 ** power).toFixed(1)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
  };
  const ago = (seconds) => {
    if (seconds < 60) return "now";
    if (seconds < 3600) return `${Math.round(seconds / 60)} min ago`;
    if (seconds < 86400) return `${Math.round(seconds / 3600)} h ago`;
    return `${Math.round(seconds / 86400)} d ago`;
  };

  const clock = (at, parts) => at.toLocaleString("en-GB", parts);
  const timeOfDay = { hour: "2-digit", minute: "2-digit" };

  // A field has its colour in chart.css, so it is the same in every chart and at every load.
  const kinds = {
    attempts: {
      title: "Attempts", stacked: true, value: number, tick: compact,
      fields: { succeeded: "Succeeded", rate_limited: "Rate limited", failed: "Failed attempts" },
    },
    times: {
      title: "Response times", stacked: false, value: millis, tick: millis,
      fields: { p50_ms: "Median", p95_ms: "95th percentile" },
    },
    latency: {
      title: "Times from commit to delivery", stacked: false, value: millis, tick: millis,
      fields: { p50_ms: "Median", p99_ms: "99th percentile" },
    },
    lag: { title: "Lag", stacked: false, value: bytes, tick: bytes, fields: { lag_bytes: "WAL not confirmed" } },
  };
  const tickSeconds = { hour: 15 * 60, day: 6 * 3600, week: 86400 };
  const wholeSteps = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((n) => n * 10 ** power)).flat();
  const dark = matchMedia("(prefers-color-scheme: dark)");

  const element = (tag, className, ...children) => {
    const made = Object.assign(document.createElement(tag), { className });
    made.append(...children);
    return made;
  };

  customElements.define("relay-chart", class extends HTMLElement {
    static observedAttributes = ["data-series"];
    #plot;
    #resized = new ResizeObserver(() => this.#plot?.setSize(this.#size()));
    #redraw = () => this.#draw();

    connectedCallback() {
      this.#draw();
      this.#resized.observe(this);
      dark.addEventListener("change", this.#redraw);
    }

    disconnectedCallback() {
      this.#resized.disconnect();
      dark.removeEventListener("change", this.#redraw);
      this.#clear();
    }

    attributeChangedCallback() {
      if (this.isConnected) this.#draw();
    }

    #size() { return { width: this.clientWidth, height: 180 }; }

    #clear() {
      this.#plot?.destroy();
      this.#plot = undefined;
      this.replaceChildren();
    }

    // A canvas can't read custom properties, so an element resolves them.
    #colour(name) {
      const probe = this.appendChild(element("i", ""));
      probe.style.color = `var(--chart-${name})`;
      const { color } = getComputedStyle(probe);
      probe.remove();
      return color;
    }

    #keys(kind, point) {
      return Object.entries(kind.fields).map(([field, label]) => {
        const swatch = element("i", "");
        swatch.style.color = `var(--chart-${field})`;
        return element("span", "chart-key", swatch, `${label} `, element("b", "", field in point ? kind.value(point[field]) : "–"));
      });
    }

    #draw() {
      this.#clear();
      if (!this.dataset.series) return;
      const series = JSON.parse(this.dataset.series);
      const kind = kinds[this.dataset.kind ?? "attempts"];
      if (!Object.keys(kind.fields).some((field) => kind.stacked ? series.total[field] : field in series.total)) {
        this.append(element("div", "chart-empty", `No ${kind.stacked ? "attempts" : "data"} in the last ${series.range}`));
        return;
      }
      const area = Object.assign(element("div", "chart-plot"), { tabIndex: 0, role: "img" });
      area.ariaLabel = `${kind.title} over the last ${series.range}. The arrow keys read the values.`;
      const tip = Object.assign(element("div", "chart-tip"), { role: "status" });
      this.append(area, tip, element("div", "chart-legend", ...this.#keys(kind, series.total)));
      const plot = new uPlot({
        ...this.#size(), ...this.#axes(kind, series), legend: { show: false },
        series: [{}, ...this.#lines(kind)],
        cursor: { y: false, drag: { x: "selectable" in this.dataset, y: false, setScale: false }, points: { show: false } },
        hooks: { setCursor: [(u) => this.#showTip(u, tip, kind, series)], setSelect: [(u) => this.#select(u, series)] },
      }, this.#columns(kind, series), area);
      this.#plot = plot;

      const point = (index) => plot.setCursor({ left: plot.valToPos(plot.data[0][index], "x"), top: 0 });
      area.addEventListener("keydown", (event) => {
        const move = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
        if (!move) return;
        event.preventDefault();
        const last = series.points.length - 1;
        point(Math.max(0, Math.min(last, (plot.cursor.idx ?? last - move) + move)));
      });
      area.addEventListener("blur", () => plot.setCursor({ left: -10, top: -10 }));
    }

    // A selection covers whole bars.
    #select(plot, { now, step_seconds: step }) {
      const { left, width } = plot.select;
      if (width < 3) return;
      const edge = (x, round) => new Date(round((Date.parse(now) / 1000 + plot.posToVal(x, "x")) / step) * step * 1000);
      const detail = { since: edge(left, Math.floor), until: edge(left + width, Math.ceil) };
      plot.setSelect({ left: 0, width: 0 }, false);
      this.dispatchEvent(new CustomEvent("period", { bubbles: true, detail }));
    }

    // x is in seconds before now. Stacked bars are running sums, and the highest is drawn first.
    #columns(kind, { points, now, step_seconds: step }) {
      const fields = Object.keys(kind.fields);
      const x = points.map((p) => (Date.parse(p.at) - Date.parse(now)) / 1000 + step / 2);
      const sum = (p, i) => fields.slice(0, i + 1).reduce((total, field) => total + p[field], 0);
      return [x, ...fields.map((field, i) => points.map((p) => (kind.stacked ? (p[field] ? sum(p, i) : null) : p[field] ?? null))).reverse()];
    }

    #lines(kind) {
      return Object.keys(kind.fields).reverse().map((field) => {
        const colour = this.#colour(field);
        if (kind.stacked) return { fill: colour, width: 0, paths: uPlot.paths.bars({ size: [0.8] }), points: { show: false } };
        // A value between two gaps has no line, so it gets a dot.
        const alone = (u, i) => u.data[i].flatMap((v, at, all) => v !== null && all[at - 1] == null && all[at + 1] == null ? [at] : []);
        return { stroke: colour, width: 2, points: { show: false, filter: alone, size: 5, fill: colour } };
      });
    }

    #axes(kind, { range, now, step_seconds: step }) {
      const common = { stroke: this.#colour("text"), font: `12px ${getComputedStyle(this).fontFamily}`, ticks: { show: false } };
      const end = new Date(now);
      const label = (x) => clock(new Date(+end + 1000 * x), range === "week" ? { weekday: "short", day: "numeric" } : timeOfDay);
      // Ticks are at round times of the browser's zone. The added second keeps a rounding error from showing 13:59.
      const splits = (u, _, min) => {
        const every = tickSeconds[range] * (u.width < 400 && range === "week" ? 2 : 1);
        const latest = 1 - (end / 1000 - 60 * end.getTimezoneOffset()) % every;
        return Array.from({ length: Math.floor((latest - min) / every) + 1 }, (_, i) => latest - i * every).reverse();
      };
      return {
        padding: [8, 20, 0, 0],
        scales: {
          x: { time: false, range: (_, min, max) => [min - step / 2, max + step / 2] },
          y: { range: (_, __, max) => [0, 1.1 * max || 10] },
        },
        axes: [
          { ...common, size: 26, grid: { show: false }, splits, values: (_, all) => all.map(label) },
          {
            ...common, size: kind.stacked ? 42 : 56, space: 36, grid: { stroke: this.#colour("grid"), width: 1 },
            values: (_, all) => all.map(kind.tick), ...(kind.tick !== millis && { incrs: wholeSteps }),
          },
        ],
      };
    }

    #showTip(plot, tip, kind, series) {
      const point = series.points[plot.cursor.idx];
      if (!point) return tip.replaceChildren();
      const at = new Date(point.at);
      const when = clock(at, { ...timeOfDay, ...(series.range !== "hour" && { weekday: "short" }) });
      tip.replaceChildren(element("div", "", `${when} · ${ago((Date.parse(series.now) - at) / 1000)}`), ...this.#keys(kind, point));
      const x = plot.over.offsetLeft + plot.cursor.left;
      tip.style.left = `${Math.max(0, x + 12 + tip.offsetWidth > this.clientWidth ? x - 12 - tip.offsetWidth : x + 12)}px`;
    }
  });
})();
