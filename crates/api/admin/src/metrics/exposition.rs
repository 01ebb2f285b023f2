//! A parser for the Prometheus text format, used to export this process's metrics under other names as well.

/// One line of the Prometheus text format: a metric name, its labels and its value.
#[derive(Debug, PartialEq)]
pub(super) struct Sample<'a> {
    pub(super) name: &'a str,
    labels: &'a str,
    pub(super) value: f64,
}

impl<'a> Sample<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let (metric, value) = line.rsplit_once(' ')?;
        let (name, labels) = metric.split_once('{').unwrap_or((metric, "}"));
        Some(Self { name, labels: labels.strip_suffix('}')?, value: value.parse().ok()? })
    }

    /// Returns the value of a label, or an empty string if it is absent. Escapes are not decoded, because the labels
    /// that callers read never contain any: operations, statuses, histogram bounds and bucket names.
    pub(super) fn label(&self, name: &str) -> &'a str {
        let labels = self.labels.split("\",");
        let value = labels.filter_map(|label| label.split_once("=\"")).find(|(label, _)| *label == name);
        value.map_or("", |(_, value)| value.trim_end_matches('"'))
    }
}

/// Parses the metric samples in `text`, which is in the Prometheus text format.
pub(super) fn samples(text: &str) -> impl Iterator<Item = Sample<'_>> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(Sample::parse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_and_values_are_told_apart() {
        let text = "# HELP a b 1\n# TYPE a counter\na 3\n\nb{operation=\"Get\",le=\"+Inf\"} 0.5\n";
        let samples: Vec<Sample<'_>> = samples(text).collect();
        let seen: Vec<_> = samples.iter().map(|sample| (sample.name, sample.label("le"), sample.value)).collect();
        assert_eq!(seen, [("a", "", 3.0), ("b", "+Inf", 0.5)]);
        assert_eq!(samples[1].label("operation"), "Get");
    }
}
