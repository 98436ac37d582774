//! Renders the dashboard's charts as SVG. They contain only numbers and times, and the page supplies the legend.

use diagnosis::history::{History, Steps};
use duty::DutyKind;
use eth::Spec;
use plotters::prelude::*;
use serde::Deserialize;

/// The RGB colour of each series, readable on both light and dark pages. There is one for each node of the largest cluster.
pub(super) const COLOURS: [(u8, u8, u8); 13] = [
    (59, 130, 214),
    (217, 130, 43),
    (46, 158, 91),
    (176, 98, 201),
    (31, 165, 173),
    (209, 86, 127),
    (141, 147, 154),
    (207, 59, 59),
    (160, 160, 30),
    (150, 105, 75),
    (110, 100, 230),
    (120, 190, 70),
    (230, 150, 190),
];

/// The opacity of the three bars in the attestation timing chart, which show when the attestation was fetched, agreed on and published. The
/// bars differ in lightness, so that nobody has to distinguish colours.
///
/// The second bar is drawn over the third, so its visible opacity is 1 − (1 − 0.43) × (1 − 0.3), or about 0.6.
const STEP_OPACITIES: [f64; 3] = [1.0, 0.43, 0.3];

const AXES: RGBColor = RGBColor(125, 135, 145);
const HEIGHT: u32 = 150;

/// One series in a chart of attestation timing, as pairs of a slot and a delay in seconds.
///
/// In the chart of steps, a series shows how far into the slot one step finished, such as publishing. In the chart of nodes, a series shows
/// how long after the fastest node one node signed.
type Line = Vec<(u64, f64)>;

/// The query parameters with which the page requests a chart.
#[derive(Deserialize)]
pub(super) struct Wanted {
    of: Subject,
    /// The width in pixels at which the page shows the chart. The SVG is rendered at that width, because scaling it would also change the
    /// size of its labels.
    width: u32,
    /// The reader's time zone, for the times on the axis.
    #[serde(default)]
    utc_offset_minutes: i16,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Subject {
    /// Charts how far into each slot the attestations were fetched, agreed on and published.
    Steps,
    /// Charts the delay of each node's partial signature on a slot's attestations, relative to the earliest signature in that slot.
    Peers,
}

impl Wanted {
    pub(super) fn lines(&self, history: &History, nodes: usize) -> Vec<Line> {
        let line = |time_ms: &dyn Fn(&Steps) -> Option<i64>| -> Line {
            let votes = history.duties.iter().filter(|(duty, _)| duty.kind == DutyKind::Attester);
            votes.filter_map(|(duty, steps)| Some((duty.slot.0, time_ms(steps)? as f64 / 1e3))).collect()
        };
        let delay = |peer| line(&|steps| Some(steps.signed_by.get(&peer)? - steps.signed_by.values().min()?));
        match self.of {
            Subject::Steps => vec![
                line(&|steps| steps.fetched),
                line(&|steps| steps.decided),
                line(&|steps| steps.published),
            ],
            Subject::Peers => (0..=u8::MAX).take(nodes).map(delay).collect(),
        }
    }

    /// Formats a slot, which may be fractional, as a time of day in the viewer's time zone.
    fn time_of(&self, slot: f64, spec: &Spec) -> String {
        let unix = spec.genesis.genesis_time as f64 + slot * spec.slot_duration_ms as f64 / 1e3;
        let seconds =
            (unix as i64).saturating_add(60 * i64::from(self.utc_offset_minutes)).rem_euclid(86_400);
        format!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
    }

    /// Renders `lines` as an SVG chart of attestation delays by slot. Each line is the data series for one step, such as publishing, or for
    /// one node.
    pub(super) fn draw(&self, lines: &[Line], spec: &Spec) -> Option<String> {
        let slots = lines.iter().flatten().map(|(slot, _)| *slot);
        let first = slots.clone().min().unwrap_or(0);
        let last = slots.fold(first + 1, u64::max);
        let highest = lines.iter().flatten().map(|(_, seconds)| seconds * 1.1).fold(0.1, f64::max);
        let width = self.width.clamp(200, 2_000);
        let mut svg = String::new();
        {
            let area = SVGBackend::with_string(&mut svg, (width, HEIGHT)).into_drawing_area();
            let mut frame = ChartBuilder::on(&area);
            frame.margin_top(8).margin_right(32).x_label_area_size(24).y_label_area_size(44);
            let mut chart =
                frame.build_cartesian_2d(first as f64 - 0.5..last as f64 + 0.5, 0.0..highest).ok()?;
            let time = |slot: &f64| self.time_of(*slot, spec);
            let mut mesh = chart.configure_mesh();
            mesh.x_label_formatter(&time).disable_x_mesh();
            mesh.x_labels(width as usize / 90).y_labels(5).label_style(("sans-serif", 15, &AXES));
            // The library panics if it may draw no fine lines at all.
            mesh.max_light_lines(1).light_line_style(TRANSPARENT);
            mesh.bold_line_style(AXES.mix(0.25)).axis_style(TRANSPARENT).draw().ok()?;
            // The last step comes first, so that the shorter bars of the earlier ones cover a part of it.
            for (position, line) in lines.iter().enumerate().rev() {
                let ((red, green, blue), opacity) = match self.of {
                    Subject::Steps => (COLOURS[0], STEP_OPACITIES[position]),
                    Subject::Peers => (COLOURS[position % COLOURS.len()], 1.0),
                };
                let style = RGBColor(red, green, blue).mix(opacity).filled();
                let points = line.iter().map(|(slot, seconds)| (*slot as f64, seconds.max(0.0)));
                let bar = |(slot, seconds): (f64, f64)| {
                    Rectangle::new([(slot - 0.35, 0.0), (slot + 0.35, seconds)], style)
                };
                match self.of {
                    Subject::Steps => chart.draw_series(points.map(bar)).ok()?,
                    Subject::Peers => chart.draw_series(LineSeries::new(points, style).point_size(2)).ok()?,
                };
            }
            area.present().ok()?;
        }
        Some(svg)
    }
}

#[cfg(test)]
mod tests {
    use duty::Duty;
    use eth::{Fork, Genesis, Preset, Root, Slot, Version};

    use super::*;

    fn spec() -> Spec {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu)
    }

    #[test]
    fn each_signature_is_a_point_after_the_first_of_its_slot() {
        let mut history = History::default();
        let wanted = Wanted { of: Subject::Peers, width: u32::MAX, utc_offset_minutes: -90 };
        assert!(
            wanted
                .draw(&wanted.lines(&history, 3), &spec())
                .is_some_and(|svg| svg.contains(r#"width="2000""#))
        );
        for (slot, kind) in [(15_000_000, DutyKind::Attester), (15_000_001, DutyKind::Proposer)] {
            let steps = Steps { signed_by: [(0, 1_500), (2, 1_000)].into(), ..Steps::default() };
            history.duties.insert(Duty::new(Slot(slot), kind), steps);
        }
        let lines = wanted.lines(&history, 3);
        assert_eq!(lines, [vec![(15_000_000, 0.5)], vec![], vec![(15_000_000, 0.0)]]);
        let svg = wanted.draw(&lines, &spec()).expect("a picture");
        // That slot begins at 08:00 UTC.
        assert!(svg.matches("<circle").count() == 2 && svg.contains("06:30:00"), "{svg}");
    }

    #[test]
    fn any_slots_and_times_fit_any_width() {
        let spec = spec();
        for width in [0, 360, 1_000] {
            for (first, count) in
                [0, 15_000_000].into_iter().flat_map(|first| (1..100).map(move |count| (first, count)))
            {
                let line = vec![(first, -0.2), (first + count - 1, count as f64 * 4.0)];
                assert!(
                    Wanted { of: Subject::Steps, width, utc_offset_minutes: i16::MIN }
                        .draw(&[line], &spec)
                        .is_some()
                );
            }
        }
    }
}
