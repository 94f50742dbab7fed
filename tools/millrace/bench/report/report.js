// Draws the plots of report.html, which defines labels and plots.
(() => {
  // A canvas needs resolved colors, and only a real property resolves light-dark().
  function color(variable, className = "") {
    const probe = document.body.appendChild(Object.assign(document.createElement("i"), { className }));
    probe.style.color = `var(${variable})`;
    const resolved = getComputedStyle(probe).color;
    probe.remove();
    return resolved;
  }

  const number = (v) => v.toLocaleString("en", { maximumSignificantDigits: 3 });
  // The percentile axis counts nines: p90 is at 1, and p99 at 2.
  const nines = (percent) => Number(-Math.log10(1 - percent / 100).toFixed(6));
  const percentile = (x) => (x === 0 ? "min" : "p" + Number((100 - 100 / 10 ** x).toFixed(3)));
  const size = (element) => ({ width: element.clientWidth, height: 250 });

  function draw(plot, element) {
    const latencies = plot.percentiles || plot.rates;
    const unit = latencies ? " ms" : " MB/s";
    const xText = plot.percentiles ? percentile : (v) => number(v) + (plot.rates ? "/s" : " s");
    const lines = plot.series.flatMap((s, i) => (s ? [{ ...s, label: labels[i], color: color("--result", "result-" + i) }] : []));
    const axis = { stroke: color("--muted"), font: "12px system-ui, sans-serif", grid: { stroke: color("--line"), width: 1 }, ticks: { show: false } };
    const x = { ...axis, size: 28, space: 80, values: (_, splits) => splits.map(xText) };
    const y = { ...axis, size: latencies ? 72 : 84, values: (_, splits) => splits.map((v) => (v == null ? "" : number(v) + unit)) };
    let yScale = { range: (_, __, most) => [0, 1.08 * most || 1] };
    if (plot.percentiles) x.splits = (_, __, ___, most) => [nines(50), 1, 2, 3, 4, 5].filter((v) => v <= most);
    if (latencies) {
      y.splits = (_, __, least, most) => [-3, -2, -1, 0, 1, 2, 3, 4, 5].flatMap((e) => [10 ** e, 3 * 10 ** e]).filter((v) => v >= least && v <= most);
      y.filter = (_, splits) => splits;
      yScale = { distr: 3, range: (_, least, most) => [least / 2, most * 2] };
    }
    const options = {
      ...size(element),
      padding: [10, 24, 0, 0],
      scales: { x: { time: false }, y: yScale },
      axes: [x, y],
      cursor: { y: false },
      legend: { markers: { width: 0, fill: (_, i) => lines[i - 1]?.color } },
      series: [
        { label: plot.percentiles ? "Percentile" : plot.rates ? "Rate" : "Time", value: (_, v) => (v == null ? "–" : xText(v)) },
        ...lines.map((l) => ({ label: l.label, stroke: l.color, width: 2, spanGaps: true, points: { show: plot.rates, size: 7 }, value: (_, v) => (v == null ? "–" : number(v) + unit) })),
      ],
    };
    // Each result has its own sample times, so the cursor takes the nearest sample of each line.
    options.cursor.dataIdx = (u, s, i) => {
      const values = u.data[s];
      const next = values.findIndex((v, j) => j >= i && v != null);
      return next < 0 ? i : next;
    };
    // A logarithmic axis has no zero.
    const tables = lines.map((l) => (plot.percentiles ? [l.x.map(nines), l.y.map((v) => Math.max(v, 0.001))] : [l.x, l.y]));
    return new uPlot(options, uPlot.join(tables), element);
  }

  let drawn = [];
  function drawAll() {
    drawn.forEach((u) => u.destroy());
    drawn = [...document.querySelectorAll(".plot")].map((element, i) => draw(plots[i], element));
  }

  const dark = matchMedia("(prefers-color-scheme: dark)");
  document.getElementById("theme").addEventListener("click", () => {
    const style = document.documentElement.style;
    style.colorScheme = (style.colorScheme ? style.colorScheme === "dark" : dark.matches) ? "light" : "dark";
    drawAll();
  });
  dark.addEventListener("change", drawAll);
  addEventListener("resize", () => drawn.forEach((u) => u.setSize(size(u.root.parentElement))));
  drawAll();
})();
