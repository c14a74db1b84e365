//! Reads the queries of the chart's dashboards and renders their results as SVG. Users view the dashboards in Grafana.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{FILES, Prometheus};

/// The width and height of a cell in Grafana's grid, in pixels.
const CELL: (f64, f64) = (50.0, 30.0);
const COLORS: [&str; 8] = ["#3a7ca5", "#d1495b", "#4f9d69", "#edae49", "#7b5ea7", "#5c6b73", "#c46d3b", "#2f4858"];
/// The space for the title, the legend and the axis labels, in pixels.
const TITLE: f64 = 34.0;
const LEGEND: f64 = 34.0;
const NUMBERS: f64 = 52.0;

/// A dashboard panel.
pub struct Panel {
    /// The title of the panel.
    pub title: String,
    /// The query expressions, each with its legend format.
    pub targets: Vec<(String, String)>,
    is_number: bool,
    unit: String,
    place: [f64; 4],
}

/// One of the chart's dashboards.
pub struct Dashboard {
    title: String,
    /// The panels of the dashboard.
    pub panels: Vec<Panel>,
}

/// Reads a dashboard and substitutes a value for each variable.
pub fn read(dashboard: &str, namespace: &str) -> Dashboard {
    let text = fs::read_to_string(format!("{FILES}/dashboards/{dashboard}.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let chosen = |expression: &str| {
        let chosen = expression.replace("$__rate_interval", "1m").replace("$namespace", namespace);
        chosen.replace("$network", "demo").replace("$pod", ".+")
    };
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let panel = |panel: &Value| Panel {
        title: text(&panel["title"]),
        targets: panel["targets"]
            .as_array()
            .unwrap()
            .iter()
            .map(|target| (chosen(target["expr"].as_str().unwrap()), text(&target["legendFormat"])))
            .collect(),
        is_number: panel["type"] == "stat",
        unit: text(&panel["fieldConfig"]["defaults"]["unit"]),
        place: ["x", "y", "w", "h"].map(|side| panel["gridPos"][side].as_f64().unwrap()),
    };
    let panels = dashboard["panels"].as_array().unwrap().iter().map(panel).collect();
    Dashboard { title: text(&dashboard["title"]), panels }
}

/// A series in a panel: its name and its points, with x from 0 (left edge) to 1 (right edge).
type Line = (String, Vec<(f64, f64)>);

fn lines(panel: &Panel, prometheus: &Prometheus, seconds: u64) -> Vec<Line> {
    let mut lines = Vec::new();
    for (expression, legend) in &panel.targets {
        let (from, series) = prometheus.query_range(expression, seconds);
        for one in series {
            let labels = one["metric"].as_object().cloned().unwrap_or_default();
            let name = labels.iter().fold(legend.clone(), |name, (label, value)| {
                name.replace(&format!("{{{{{label}}}}}"), value.as_str().unwrap_or_default())
            });
            let values = one["values"].as_array().unwrap().iter().filter_map(|pair| {
                let value: f64 = pair[1].as_str()?.parse().ok()?;
                value.is_finite().then(|| ((pair[0].as_f64().unwrap_or(from) - from) / seconds as f64, value))
            });
            lines.push((name, values.collect()));
        }
    }
    lines
}

/// Formats a value with its unit for display.
fn number(value: f64, unit: &str) -> String {
    let scaled = |steps: &[(f64, &str)]| {
        let (size, name) = steps.iter().find(|(size, _)| value.abs() >= *size).copied().unwrap_or((1.0, ""));
        let value = value / size;
        let digits = if value.fract().abs() < 1e-9 || value.abs() >= 100.0 {
            0
        } else if value.abs() >= 10.0 {
            1
        } else {
            2
        };
        format!("{value:.digits$}{name}")
    };
    let short = || scaled(&[(1e9, " G"), (1e6, " M"), (1e4, " k")]);
    match unit {
        "percentunit" => format!("{:.0} %", value * 100.0),
        "bytes" => scaled(&[(1_073_741_824.0, " GiB"), (1_048_576.0, " MiB"), (1024.0, " KiB")]),
        "Bps" => scaled(&[(1e6, " MB/s"), (1e3, " kB/s")]),
        "s" if value > 0.0 && value < 1.0 => format!("{:.0} ms", value * 1e3),
        "s" => scaled(&[(86_400.0, " d"), (3_600.0, " h"), (1.0, " s")]),
        "currencyUSD" => format!("${value:.2}"),
        "ops" | "reqps" => short() + "/s",
        _ => short(),
    }
}

/// Writes a picture of a dashboard for the manual, if the environment variable `PICTURES` names a directory.
pub fn save_picture(name: &str, namespace: &str, prometheus: &Prometheus, seconds: u64) {
    if let Some(directory) = std::env::var_os("PICTURES") {
        let picture = draw(&read(name, namespace), prometheus, seconds);
        fs::write(Path::new(&directory).join(format!("dashboard-{name}.svg")), picture).unwrap();
    }
}

/// Renders the last `seconds` seconds of a dashboard as SVG.
fn draw(Dashboard { title, panels }: &Dashboard, prometheus: &Prometheus, seconds: u64) -> String {
    let bottom = panels.iter().map(|panel| panel.place[1] + panel.place[3]).fold(0.0, f64::max);
    let (width, height) = (24.0 * CELL.0, bottom * CELL.1 + 40.0);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" font-family=\"sans-serif\" font-size=\"12\" fill=\"#2b2f36\">\n\
         <rect width=\"{width}\" height=\"{height}\" fill=\"#f4f5f7\"/>\n<text x=\"12\" y=\"26\" font-size=\"18\">{title}</text>\n"
    );
    for panel in panels {
        let [left, top, wide, high] = panel.place;
        let (left, top) = (left * CELL.0 + 4.0, top * CELL.1 + 40.0);
        let (wide, high) = (wide * CELL.0 - 8.0, high * CELL.1 - 8.0);
        let _ = writeln!(
            svg,
            "<g transform=\"translate({left} {top})\"><rect width=\"{wide}\" height=\"{high}\" rx=\"3\" fill=\"#fff\" stroke=\"#d8dbe0\"/>"
        );
        let _ = writeln!(svg, "<text x=\"10\" y=\"18\" font-weight=\"bold\">{}</text>", panel.title);
        let lines = lines(panel, prometheus, seconds);
        if panel.is_number {
            numbers(&mut svg, panel, &lines, (wide, high));
        } else {
            chart(&mut svg, panel, &lines, (wide, high));
        }
        svg += "</g>\n";
    }
    svg + "</svg>\n"
}

fn last(line: &Line) -> f64 {
    line.1.last().map_or(0.0, |(_, value)| *value)
}

fn numbers(svg: &mut String, panel: &Panel, lines: &[Line], (wide, high): (f64, f64)) {
    let span = wide / lines.len().max(1) as f64;
    for (index, line) in lines.iter().enumerate() {
        let middle = span * (index as f64 + 0.5);
        let _ = writeln!(
            svg,
            "<text x=\"{middle:.0}\" y=\"{:.0}\" font-size=\"26\" text-anchor=\"middle\" fill=\"{}\">{}</text>",
            high * 0.62,
            COLORS[2],
            number(last(line), &panel.unit)
        );
        if lines.len() > 1 {
            let size = (span / (0.6 * line.0.chars().count() as f64)).min(12.0);
            let _ = writeln!(
                svg,
                "<text x=\"{middle:.0}\" y=\"{:.0}\" font-size=\"{size:.1}\" text-anchor=\"middle\">{}</text>",
                high * 0.85,
                line.0
            );
        }
    }
}

fn chart(svg: &mut String, panel: &Panel, lines: &[Line], (wide, high): (f64, f64)) {
    let most = lines.iter().flat_map(|line| &line.1).map(|(_, value)| *value).fold(0.0, f64::max);
    let most = if most > 0.0 { most * 1.1 } else { 1.0 };
    let (across, down) = (wide - NUMBERS - 12.0, high - TITLE - LEGEND);
    for step in 0..=3 {
        let part = f64::from(step) / 3.0;
        let y = TITLE + down * (1.0 - part);
        let _ = writeln!(
            svg,
            "<path d=\"M{NUMBERS} {y:.1}h{across}\" stroke=\"#e6e8eb\"/><text x=\"{:.0}\" y=\"{:.1}\" font-size=\"10\" text-anchor=\"end\">{}</text>",
            NUMBERS - 5.0,
            y + 3.0,
            number(most * part, &panel.unit)
        );
    }
    let mut at = NUMBERS;
    for (line, color) in lines.iter().zip(COLORS.iter().cycle()) {
        let point = |(x, y): &(f64, f64)| format!("{:.1},{:.1}", NUMBERS + across * x, TITLE + down * (1.0 - y / most));
        let points: Vec<String> = line.1.iter().map(point).collect();
        let _ = writeln!(
            svg,
            "<polyline fill=\"none\" stroke=\"{color}\" stroke-width=\"1.5\" points=\"{}\"/>",
            points.join(" ")
        );
        let name = format!("{}: {}", line.0, number(last(line), &panel.unit));
        let span = 22.0 + 6.2 * name.chars().count() as f64;
        if at + span < wide {
            let _ = writeln!(
                svg,
                "<circle cx=\"{:.0}\" cy=\"{:.0}\" r=\"4\" fill=\"{color}\"/><text x=\"{:.0}\" y=\"{:.0}\" font-size=\"11\">{name}</text>",
                at + 4.0,
                high - 14.0,
                at + 12.0,
                high - 10.0
            );
        }
        at += span;
    }
}
