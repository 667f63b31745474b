"""Draws what compare.py found, as SVG files for README pages.

    /usr/bin/python3 bench/plots.py build/bench.json docs
"""

import json
import math
import pathlib
import sys
from typing import Any

import matplotlib
from matplotlib import pyplot
from matplotlib.ticker import EngFormatter, LogLocator, NullFormatter, StrMethodFormatter

STYLES = {
    "seshat": {"color": "#c2410c", "linewidth": 2.5},
    "seshat follower": {"color": "#c2410c", "linestyle": "--"},
    "redis": {"color": "#1d4ed8"},
    "valkey": {"color": "#0891b2", "linestyle": "--"},
    "redis waitaof": {"color": "#1d4ed8", "linestyle": ":"},
    "kvrocks": {"color": "#7e22ce"},
    "etcd": {"color": "#4d7c0f"},
    "bare log": {"color": "#6b7280", "linestyle": ":"},
}
LABELS = {"redis": "Redis", "valkey": "Valkey", "redis waitaof": "Redis, WAITAOF",
          "kvrocks": "Kvrocks", "etcd": "etcd", "bare log": "bare log", "seshat": "Seshat",
          "seshat follower": "Seshat, follower"}
# The rows of benchmark-peers.svg, under their headings.
PEER_GROUPS = {
    "Three copies, two synced before the reply": {
        "seshat": "Seshat", "redis waitaof": "Redis {redis} with WAITAOF", "etcd": "etcd {etcd}",
        "bare log": "Bare log (the limit)"},
    "Three copies, one synced before the reply": {
        "redis replicas": "Redis {redis}", "valkey replicas": "Valkey {valkey}",
        "kvrocks replicas": "Kvrocks {kvrocks}"},
    "One synced copy": {
        "redis": "Redis {redis}", "valkey": "Valkey {valkey}", "kvrocks": "Kvrocks {kvrocks}"},
}


def logarithmic(axis):
    axis.set_major_locator(LogLocator(subs=(1, 2, 5)))
    axis.set_minor_formatter(NullFormatter())
    axis.set_major_formatter(StrMethodFormatter("{x:,g}"))


def finish(figure, axes, path):
    for each in axes:
        each.grid(color="#e5e7eb")
        each.set_axisbelow(True)
        each.spines[["top", "right"]].set_visible(False)
    handles, labels = axes[0].get_legend_handles_labels()
    figure.suptitle(" ", fontsize=20)  # the legend's room
    figure.legend(handles, labels, loc="upper center", ncols=len(labels), frameon=False,
                  columnspacing=1, handletextpad=0.4)
    figure.savefig(path, metadata={"Date": None})
    pyplot.close(figure)


def draw_load(found, path):
    """Throughput against latency as clients are added: a column a command, a row a percentile."""
    figure, axes = pyplot.subplots(2, 2, figsize=(10, 7), layout="constrained", sharex="col",
                                   sharey="row")
    for column, command in enumerate(("set", "get")):
        cases = [case for case in found["cases"]
                 if case["command"] == command and case["pipeline"] == 1]
        for row, percentile in enumerate(("p50", "p99")):
            plot = axes[row][column]
            for server, style in STYLES.items():
                if server not in cases[0]["servers"]:
                    continue
                figures = [case["servers"][server] for case in cases]
                plot.plot([each["rps"]["median"] for each in figures],
                          [each[f"{percentile}_ms"]["median"] for each in figures],
                          marker="o", markersize=4, label=LABELS[server], **style)
            plot.set(xscale="log", yscale="log")
            logarithmic(plot.yaxis)
            logarithmic(plot.xaxis)
            plot.xaxis.set_major_formatter(EngFormatter(sep=""))
            plot.set_title(f"{command.upper()}, {percentile}")
        axes[1][column].set_xlabel("requests a second")
    for row in axes:
        row[0].set_ylabel("latency, ms")
    clients = ", ".join(str(case["clients"]) for case in cases)
    figure.supxlabel(f"points of a line, from its lower end: {clients} clients, "
                     "each with one request at a time", fontsize="medium")
    finish(figure, axes.flat, path)


def peer_rows(found: dict[str, Any], plot: pyplot.Axes) -> dict[str, float]:
    """Labels the rows of `plot`, and returns the position of each server that was measured."""
    versions = {name: full.rpartition(".")[0] for name, full in found["versions"].items()}
    rows: dict[str, float] = {}
    labels: dict[float, str] = {}
    position = 0.0
    for heading, group in PEER_GROUPS.items():
        names = [name for name in group if name in found["cases"][0]["servers"]]
        if not names:
            continue
        labels[position] = heading
        for name in names:
            position += 1
            rows[name], labels[position] = position, group[name].format(**versions)
        position += 1.3
    plot.set_yticks(list(labels), list(labels.values()))
    plot.set_ylim(position - 0.6, -0.5)
    for label in plot.get_yticklabels():
        if label.get_text() in PEER_GROUPS:
            label.set(color="#6b7280", style="italic", size="small")
        elif label.get_text() == "Seshat":
            label.set(weight="bold")
    return rows


def draw_bars(plot: pyplot.Axes, title: str, rows: dict[str, float], values: dict[str, float],
              color: str) -> None:
    """A labeled bar for each row that has a value, and a dash for the others."""
    special = {"seshat": STYLES["seshat"]["color"], "bare log": "#d1d5db"}
    longest = max([1, *values.values()])
    for name, position in rows.items():
        value = values.get(name, 0)
        plot.barh(position, value, height=0.7, color=special.get(name, color))
        plot.text(value + longest * 0.03, position, f"{value:,.0f}" if name in values else "–",
                  va="center", weight="bold" if name == "seshat" else "normal")
    plot.set_title(title, loc="left", size="medium")
    plot.set(xlim=(0, longest * 1.65), xticks=[])
    plot.tick_params(left=False)
    plot.spines[["top", "right", "bottom"]].set_visible(False)
    plot.spines["left"].set_color("#9ca3af")


def draw_peers(found: dict[str, Any], path: pathlib.Path) -> None:
    """SETs per second of every server, beside the acknowledged writes that a failover loses."""
    cases = [case for case in found["cases"] if case["command"] == "set" and case["pipeline"] == 1]
    failover = found["failover"]
    figure, axes = pyplot.subplots(1, len(cases) + 1, figsize=(10, 4.8), layout="constrained",
                                   sharey=True)
    rows = peer_rows(found, axes[0])
    for plot, case in zip(axes, cases):
        clients = f"{case['clients']} client{'s' if case['clients'] > 1 else ''}"
        rates = {name: each["rps"]["median"] for name, each in case["servers"].items()}
        draw_bars(plot, f"SET per second,\n{clients}", rows, rates, "#64748b")
    # Rounded up, so that 0 means that no failover lost a write.
    lost = {name: math.ceil(sum(run["lost"] for run in runs) / len(runs))
            for name, runs in failover["stores"].items()}
    draw_bars(axes[-1], "Acknowledged writes\nlost in a failover", rows, lost, "#1f2937")
    figure.supxlabel(
        f"Failover: the leader is cut off under up to {failover['rate']:,} writes per second. "
        f"Stores without elections get a new one after {failover['timeout_s']:g} s.\n"
        f"All servers and clients share one disk and one machine: {found['machine']}.",
        size="small", color="#6b7280")
    figure.savefig(path, metadata={"Date": None})
    pyplot.close(figure)


def draw_snapshot(found, path):
    """Latency in each second of a fixed load, with a snapshot in the middle."""
    figure, axes = pyplot.subplots(2, 1, figsize=(10, 6), layout="constrained", sharex=True)
    for plot, percentile in zip(axes, ("p50", "p99")):
        for server, style in STYLES.items():
            if server in found["snapshots"]:
                latencies = [each[f"{percentile}_ms"] for each in found["snapshots"][server]]
                plot.plot([second + 0.5 for second in range(len(latencies))], latencies,
                          label=LABELS[server], **style)
        plot.axvline(len(latencies) / 2, color="#6b7280", linestyle=":")
        plot.set_title("a snapshot begins", fontsize="medium", color="#6b7280")
        plot.set(yscale="log", ylabel=f"{percentile} of a second, ms")
        logarithmic(plot.yaxis)
    axes[1].set_xlabel(f"seconds, with {found['sets_a_second_during_snapshots']:,} SETs in each")
    finish(figure, axes, path)


def draw_sizes(found, path):
    """Processor time of a request as keys become more, and values larger (costs.py)."""
    figure, axes = pyplot.subplots(1, 2, figsize=(10, 4.5), layout="constrained")
    for plot, part, label in zip(axes, ("keys", "values"), ("keys", "bytes of a value")):
        sizes = [row["size"] for row in found[part]]
        for server, color in (("seshat", "#c2410c"), ("redis", "#1d4ed8")):
            for command, line in (("set", "-"), ("get", "--")):
                plot.plot(sizes, [row[command][server]["us"] for row in found[part]], line,
                          color=color, marker="o", markersize=4,
                          label=f"{command.upper()}, "
                                f"{'Seshat, 3 nodes together' if server == 'seshat' else server}")
        plot.set(xscale="log", yscale="log", xlabel=label,
                 ylabel="processor time of a request, us")
        plot.yaxis.set_major_formatter(StrMethodFormatter("{x:,g}"))
        plot.xaxis.set_major_formatter(StrMethodFormatter("{x:,.0f}"))
    finish(figure, axes, path)


def draw_scaling(found: dict[str, Any], path: pathlib.Path) -> None:
    """Throughput as nodes are added, each with the same CPU quota (scaling.py)."""
    use_svg()
    figure, plot = pyplot.subplots(figsize=(7, 4.5), layout="constrained")
    counts = [row["nodes"] for row in found["layouts"]]
    rates = [row["requests a second"] for row in found["layouts"]]
    plot.plot(counts, rates, marker="o", **STYLES["seshat"], label="measured")
    plot.plot(counts, [rates[0] * count / counts[0] for count in counts], ":", color="#6b7280",
              label="linear")
    plot.set(xticks=counts, xlabel=f"nodes, each with {found['cores']:.0%} of a core",
             ylabel="SETs a second", ylim=(0, None))
    plot.yaxis.set_major_formatter(StrMethodFormatter("{x:,.0f}"))
    finish(figure, [plot], path)


def use_svg() -> None:
    matplotlib.use("svg")
    # The same figures give the same file, and text stays text.
    matplotlib.rcParams.update({"svg.hashsalt": "seshat", "svg.fonttype": "none",
                                "font.family": "sans-serif"})


def draw(found, directory):
    use_svg()
    if any(case["pipeline"] == 1 for case in found.get("cases", [])):
        draw_load(found, directory / "benchmark-load.svg")
        if found.get("failover"):
            draw_peers(found, directory / "benchmark-peers.svg")
    if "snapshots" in found:
        draw_snapshot(found, directory / "benchmark-snapshot.svg")


if __name__ == "__main__":
    draw(json.loads(pathlib.Path(sys.argv[1]).read_text()), pathlib.Path(sys.argv[2]))
