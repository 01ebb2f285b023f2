//! [`Report`]: the results of a speed test, as JSON or text.

use admin_wire::speed::{DiskSpeed, LinkSpeed};
use serde::Serialize;

use crate::terminal::Column::{Left, Right};
use crate::terminal::quantity::bytes;
use crate::terminal::{Table, Tone, plain};

/// A measured speed, or the error that prevented the measurement.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub(super) enum Outcome<T> {
    Measured(T),
    Failed { error: String },
}

impl<T> Outcome<T> {
    fn speed(&self) -> Option<&T> {
        if let Self::Measured(speed) = self { Some(speed) } else { None }
    }

    fn error(&self) -> Option<&str> {
        if let Self::Failed { error } = self { Some(error) } else { None }
    }
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Disk {
    pub(super) disk: String,
    pub(super) node: u64,
    pub(super) path: String,
    #[serde(flatten)]
    pub(super) outcome: Outcome<DiskSpeed>,
}

impl Disk {
    /// Returns the lower of the write and read rates.
    fn rate(&self) -> Option<u64> {
        self.outcome.speed().map(|speed| speed.write_bytes_per_second.min(speed.read_bytes_per_second))
    }

    fn name(&self) -> String {
        format!("{:.8} on node {}", plain(&self.disk), self.node)
    }
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Link {
    pub(super) from: u64,
    pub(super) to: u64,
    #[serde(flatten)]
    pub(super) outcome: Outcome<LinkSpeed>,
}

impl Link {
    fn rate(&self) -> Option<u64> {
        self.outcome.speed().map(|speed| speed.bytes_per_second)
    }

    fn name(&self) -> String {
        format!("node {} to node {}", self.from, self.to)
    }
}

/// The object throughput at one number of connections.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Step {
    pub(super) connections: usize,
    pub(super) put: Speed,
    pub(super) get: Speed,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Speed {
    pub(super) bytes_per_second: u64,
    pub(super) objects_per_second: f64,
    /// The highest p99 latency among the endpoints.
    pub(super) p99_milliseconds: f64,
}

impl Speed {
    /// Aggregates the reports of workloads that started together on different endpoints.
    #[expect(clippy::cast_possible_truncation, reason = "fractions of a byte are irrelevant")]
    pub(super) fn of(loads: &[load::Report]) -> Self {
        let seconds = loads.iter().map(|load| load.seconds).fold(f64::EPSILON, f64::max);
        Self {
            bytes_per_second: (loads.iter().map(|load| load.bytes).sum::<u64>() as f64 / seconds) as u64,
            objects_per_second: loads.iter().map(|load| load.operations).sum::<u64>() as f64 / seconds,
            p99_milliseconds: loads.iter().map(|load| load.p99_milliseconds).fold(0.0, f64::max),
        }
    }

    fn cells(self) -> [String; 3] {
        [
            rate(self.bytes_per_second),
            format!("{:.0}", self.objects_per_second),
            format!("{:.0} ms", self.p99_milliseconds),
        ]
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    disks: Vec<Disk>,
    slowest_disk: Option<Disk>,
    links: Vec<Link>,
    slowest_link: Option<Link>,
    object_size: usize,
    pub(super) steps: Vec<Step>,
    pub(super) objects_error: Option<String>,
}

impl Report {
    pub(super) fn new(disks: Vec<Disk>, links: Vec<Link>, object_size: usize) -> Self {
        let slowest_disk = disks.iter().filter(|disk| disk.rate().is_some()).min_by_key(|disk| disk.rate()).cloned();
        let slowest_link = links.iter().filter(|link| link.rate().is_some()).min_by_key(|link| link.rate()).cloned();
        Self { disks, slowest_disk, links, slowest_link, object_size, steps: Vec::new(), objects_error: None }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.failures().is_empty()
    }

    pub(super) fn text(&self) -> String {
        let parts = [self.disks(), self.links(), self.objects(), self.failures()];
        let told: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        if told.is_empty() { "A single node has no links to measure.\n".to_owned() } else { told.join("\n") }
    }

    fn disks(&self) -> String {
        let Some(slowest) = &self.slowest_disk else { return String::new() };
        let mut table = Table::new([Right("NODE"), Left("DISK"), Right("WRITE"), Right("READ"), Left("PATH")]);
        for Disk { disk, node, path, outcome } in &self.disks {
            let Some(speed) = outcome.speed() else { continue };
            let (write, read) = (rate(speed.write_bytes_per_second), rate(speed.read_bytes_per_second));
            table.row([node.to_string(), format!("{disk:.8}"), write, read, path.clone()].map(cell));
        }
        table.text() + &slowest_line("disk", &slowest.name(), self.disks.iter().filter_map(Disk::rate).collect())
    }

    fn links(&self) -> String {
        let Some(slowest) = &self.slowest_link else { return String::new() };
        let mut table = Table::new(["FROM", "TO", "RATE", "ROUND TRIP"].map(Right));
        for Link { from, to, outcome } in &self.links {
            let Some(speed) = outcome.speed() else { continue };
            let round_trip = format!("{:.2} ms", speed.round_trip_milliseconds);
            table.row([from.to_string(), to.to_string(), rate(speed.bytes_per_second), round_trip].map(cell));
        }
        table.text() + &slowest_line("link", &slowest.name(), self.links.iter().filter_map(Link::rate).collect())
    }

    fn objects(&self) -> String {
        let best =
            |speed: fn(&Step) -> Speed| self.steps.iter().map(|step| speed(step).bytes_per_second).max().map(rate);
        let Some((put, get)) = best(|step| step.put).zip(best(|step| step.get)) else { return String::new() };
        let mut table = Table::new(["CONNECTIONS", "PUT", "PUT/s", "P99", "GET", "GET/s", "P99"].map(Right));
        for Step { connections, put, get } in &self.steps {
            table.row([connections.to_string()].into_iter().chain(put.cells()).chain(get.cells()).map(cell));
        }
        format!("{}Objects of {}: up to {put} written, {get} read\n", table.text(), bytes(self.object_size as u64))
    }

    fn failures(&self) -> String {
        let disks = self.disks.iter().map(|disk| (format!("disk {}", disk.name()), disk.outcome.error()));
        let links = self.links.iter().map(|link| (link.name(), link.outcome.error()));
        let all = disks.chain(links).chain([("objects".to_owned(), self.objects_error.as_deref())]);
        all.filter_map(|(name, error)| Some(format!("{} {name}: {}\n", Tone::Bad.paint("FAILED"), plain(error?))))
            .collect()
    }
}

/// Formats the line about the slowest of `rates`. It is coloured if that rate is below half of the median.
fn slowest_line(kind: &str, name: &str, mut rates: Vec<u64>) -> String {
    rates.sort_unstable();
    let percent = rates[0] * 100 / rates[rates.len() / 2].max(1);
    let tone = if percent < 50 { Tone::Fair } else { Tone::Plain };
    tone.paint(&format!("Slowest {kind}: {name}, {}, {percent} % of the median", rate(rates[0]))) + "\n"
}

fn rate(bytes_per_second: u64) -> String {
    format!("{}/s", bytes(bytes_per_second))
}

fn cell(text: String) -> (String, Tone) {
    (plain(&text), Tone::Plain)
}
