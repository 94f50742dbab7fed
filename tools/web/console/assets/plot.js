// Draws each figure.plot from the JSON at its data-src (see ../ui/plot.go). Figures with the same source share one request.
"use strict";

(() => {
  const refreshMs = 5000;
  const charts = new Map(); // by figure
  const latest = new Map(); // the last plot that each figure received

  function scaled(value, base, units) {
    let i = 0;
    for (; Math.abs(value) >= base && i < units.length - 1; i++) value /= base;
    return Number(value.toPrecision(value >= 1000 ? 4 : 3)) + units[i];
  }
  const bytes = (v) => scaled(v, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
  const count = (v) => scaled(v, 1000, ["", "k", "M", "G", "T"]);
  const formats = {
    "bytes": bytes,
    "bytes/s": (v) => bytes(v) + "/s",
    "count": count,
    "count/s": (v) => count(v) + "/s",
    "seconds": (v) => (v === 0 ? "0" : scaled(v * 1e6, 1000, [" µs", " ms", " s"])),
    "percent": (v) => Number(v.toPrecision(3)) + "%",
  };
  const powersOfTwo = Array.from({ length: 56 }, (_, i) => 2 ** i);
  const clock = (seconds, withSeconds) => new Date(seconds * 1000).toTimeString().slice(0, withSeconds ? 8 : 5);

  // A canvas cannot use a CSS variable, so an element resolves it for the current theme.
  function colour(figure, token) {
    figure.style.color = `var(--${token})`;
    const resolved = getComputedStyle(figure).color;
    figure.style.color = "";
    return resolved;
  }

  // A value between two gaps makes no line, so it is drawn as a point.
  const isolated = (values) => [...values.keys()].filter((i) => values[i] != null && values[i - 1] == null && values[i + 1] == null);

  function options(figure, area, plot) {
    const format = formats[plot.unit];
    const axis = { stroke: colour(figure, "muted"), font: `11px ${getComputedStyle(figure).fontFamily}`, ticks: { show: false } };
    const series = plot.series.map((s, i) => {
      const stroke = colour(figure, `series-${(i % 6) + 1}`);
      return {
        label: s.name,
        stroke,
        width: 1.75,
        fill: plot.series.length <= 2 ? stroke.replace("rgb", "rgba").replace(")", ", 0.08)") : undefined,
        points: { show: false, size: 4, fill: stroke, filter: (u, index) => isolated(u.data[index]) },
        // Without a cursor, the legend shows the newest value.
        value: (u, v, index, at) => ((v = at == null ? u.data[index].findLast((x) => x != null) : v) == null ? "–" : format(v)),
      };
    });
    return {
      width: area.clientWidth,
      height: area.clientHeight,
      padding: [8, 24, 0, 0],
      cursor: { y: false, drag: { x: false }, sync: { key: "page" } },
      legend: {
        markers: { width: 0, fill: (u, i) => series[i - 1]?.stroke },
        mount: (u, legend) => figure.querySelector(".plot-legend").append(legend),
      },
      scales: { y: { range: (u, min, max) => [0, max > 0 ? max * 1.15 : 1] } },
      series: [{}, ...series],
      axes: [
        { ...axis, size: 28, gap: 8, space: 80, grid: { show: false }, values: (u, ticks, i, space, step) => ticks.map((t) => clock(t, step < 60)) },
        {
          ...axis, size: plot.unit.startsWith("bytes") ? 64 : 48, space: 30, grid: { stroke: colour(figure, "line"), width: 1 },
          incrs: plot.unit.startsWith("bytes") ? powersOfTwo : undefined,
          values: (u, ticks) => ticks.map(format),
        },
      ],
    };
  }

  function remove(figure) {
    charts.get(figure)?.destroy();
    charts.delete(figure);
    figure.querySelector(".u-legend")?.remove();
  }

  function draw(figure, plot) {
    const area = figure.querySelector(".plot-area"), message = figure.querySelector(".plot-message");
    const names = (p) => JSON.stringify(p?.series?.map((s) => s.name));
    if (names(plot) !== names(latest.get(figure))) remove(figure);
    latest.set(figure, plot);
    figure.querySelector(".plot-note").textContent = plot.note ?? "";
    message.textContent = plot.times?.length > 1 ? "No requests in this period" : "No samples yet";
    message.hidden = plot.times?.length > 1 && plot.series.some((s) => s.values.some((v) => v != null));
    if (!message.hidden) return remove(figure);
    const data = [plot.times, ...plot.series.map((s) => s.values)];
    if (charts.has(figure)) charts.get(figure).setData(data);
    else charts.set(figure, new uPlot(options(figure, area, plot), data, area));
  }

  // report replaces the plots, because old ones would pass for current.
  function report(figures, text) {
    for (const figure of figures) {
      remove(figure);
      latest.delete(figure);
      Object.assign(figure.querySelector(".plot-message"), { textContent: text, hidden: false });
    }
  }

  async function poll(source, figures) {
    try {
      if (document.hidden) await new Promise((shown) => document.addEventListener("visibilitychange", shown, { once: true }));
      const response = await fetch(source, { signal: AbortSignal.timeout(15000) });
      if (response.status === 403) return report(figures, `Plots need the right to describe ${source.includes("/queue-plots") ? "the queue's group" : "the cluster"}`);
      const plots = await response.json();
      for (const figure of figures) draw(figure, plots[figure.dataset.plot]);
    } catch (error) {
      console.debug(error);
      report(figures, "The broker does not answer");
    } finally {
      setTimeout(poll, refreshMs, source, figures);
    }
  }

  function redraw() {
    for (const [figure, plot] of latest) {
      remove(figure);
      draw(figure, plot);
    }
  }

  const figures = [...document.querySelectorAll("figure.plot")];
  const resized = new ResizeObserver((entries) => {
    for (const { target } of entries) charts.get(target.parentElement)?.setSize({ width: target.clientWidth, height: target.clientHeight });
  });
  for (const figure of figures) resized.observe(figure.querySelector(".plot-area"));
  for (const [source, sharing] of Map.groupBy(figures, (f) => f.dataset.src)) poll(source, sharing);
  document.addEventListener("themechange", redraw);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
})();
