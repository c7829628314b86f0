//! The metrics of a process. Asking for a name again returns the same metric.

use super::renamed::old_name;
use super::{Counter, FloatGauge, Gauge};
use parking_lot::Mutex;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::{TypedMetric, family::Family};
use prometheus_client::registry::{self, Metric};
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

/// All metrics of one name, by their label names and values.
type Labelled<M> = Family<Vec<(String, String)>, M>;
type OnScrape = Box<dyn Fn() + Send + Sync>;

/// The metrics of a process. Clones share them.
#[derive(Clone, Default)]
pub struct Registry {
    /// Renders the metrics.
    encoder: Arc<Mutex<registry::Registry>>,
    /// The `Labelled` family of each registered name.
    families: Arc<Mutex<BTreeMap<String, Box<dyn Any + Send>>>>,
    /// The callbacks that run before each rendering.
    on_scrape: Arc<Mutex<Vec<OnScrape>>>,
}

impl Registry {
    /// Creates a registry that prefixes all names: `segd` and `appends` give `segd_appends_total`.
    /// It starts with the gauge `build_info`.
    pub fn new(prefix: &str) -> Registry {
        let registry = Registry {
            encoder: Arc::new(Mutex::new(registry::Registry::with_prefix(prefix))),
            ..Registry::default()
        };
        let help = "Always 1; the label names the release of this program";
        let version = [("version", env!("CARGO_PKG_VERSION"))];
        registry.gauge_with("build_info", help, &version).set(1);
        registry
    }

    /// Returns the metric `name` with the given label names and values, and creates it if needed.
    /// Keep the values few. Panics if `name` belongs to a metric of another type.
    pub fn metric<M>(&self, name: &str, help: &str, labels: &[(&str, &str)]) -> M
    where
        M: Metric + TypedMetric + Clone + Default,
    {
        let mut families = self.families.lock();
        let family = families.entry(name.to_owned()).or_insert_with(|| {
            let family = Labelled::<M>::default();
            let help = help.trim().trim_end_matches('.');
            let mut encoder = self.encoder.lock();
            encoder.register(name, help, family.clone());
            if let Some(old) = old_name(name) {
                encoder.register(old, format!("The old name of {name}"), family.clone());
            }
            Box::new(family)
        });
        let family: &Labelled<M> = family.downcast_ref().expect("a name has one metric type");
        family.get_or_create_owned(&owned(labels))
    }

    /// Stops showing the metric `name` of type `M` with the given labels, if it exists.
    pub fn remove<M: 'static>(&self, name: &str, labels: &[(&str, &str)]) {
        if let Some(family) = self.families.lock().get(name)
            && let Some(family) = family.downcast_ref::<Labelled<M>>()
        {
            family.remove(&owned(labels));
        }
    }

    /// Replaces all metrics with those of `other`. A scrape sees either the old or the new ones.
    pub fn replace(&self, other: Registry) {
        let mut families = self.families.lock();
        *families = std::mem::take(&mut *other.families.lock());
        *self.encoder.lock() = std::mem::take(&mut *other.encoder.lock());
    }

    /// Returns the counter `<name>_total`, without labels.
    pub fn counter(&self, name: &str, help: &str) -> Counter {
        self.metric(name, help, &[])
    }

    /// Returns the counter `<name>_total` with the given labels.
    pub fn counter_with(&self, name: &str, help: &str, labels: &[(&str, &str)]) -> Counter {
        self.metric(name, help, labels)
    }

    /// Returns the gauge `name`, without labels.
    pub fn gauge(&self, name: &str, help: &str) -> Gauge {
        self.metric(name, help, &[])
    }

    /// Returns the gauge `name` with the given labels.
    pub fn gauge_with(&self, name: &str, help: &str, labels: &[(&str, &str)]) -> Gauge {
        self.metric(name, help, labels)
    }

    /// Registers the gauge `name` with series that come and go. Before each rendering, `series`
    /// lists them all, each with its value of `label` and its figure. It must not block.
    pub fn gauges_by(
        &self,
        name: &str,
        help: &str,
        label: &'static str,
        series: impl Fn() -> Vec<(String, f64)> + Send + Sync + 'static,
    ) {
        let family = Labelled::<FloatGauge>::default();
        self.encoder.lock().register(name, help, family.clone());
        self.on_scrape(move || {
            family.clear();
            for (value, figure) in series() {
                let gauge = family.get_or_create(&owned(&[(label, &value)]));
                gauge.set(figure);
            }
        });
    }

    /// Runs `refresh` before each rendering, so that it can set gauges. It must not block.
    pub fn on_scrape(&self, refresh: impl Fn() + Send + Sync + 'static) {
        self.on_scrape.lock().push(Box::new(refresh));
    }

    /// Runs the `on_scrape` callbacks and returns all metrics in the OpenMetrics text format.
    pub fn render(&self) -> String {
        // The lock keeps another scrape from refreshing while this one encodes.
        let refreshes = self.on_scrape.lock();
        refreshes.iter().for_each(|refresh| refresh());
        let mut text = String::new();
        encode(&mut text, &self.encoder.lock()).expect("writing to a String does not fail");
        text
    }
}

fn owned(labels: &[(&str, &str)]) -> Vec<(String, String)> {
    Vec::from_iter(
        labels
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string())),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// metad once named the other members at its start, when it might know none of them yet.
    #[test]
    fn series_may_come_and_go_after_their_registration() {
        let registry = Registry::new("test");
        let members = Arc::new(Mutex::new(Vec::new()));
        let series = members.clone();
        registry.gauges_by("trip", "A trip", "member", move || series.lock().clone());
        for (name, former) in [("one", "two"), ("two", "one")] {
            *members.lock() = vec![(name.to_owned(), 0.25)];
            let text = registry.render();
            assert!(text.contains(&format!("test_trip{{member=\"{name}\"}} 0.25")));
            assert!(!text.contains(former), "{text}");
        }
    }

    #[test]
    fn a_renamed_metric_has_both_names() {
        let registry = Registry::new("segd");
        registry.counter("repairs", "Repairs").inc_by(4);
        let text = registry.render();
        assert!(
            text.contains("\nsegd_repairs_total 4\n") && text.contains("\nsegd_fills_total 4\n")
        );
    }

    #[test]
    fn a_name_asked_twice_is_one_metric() {
        let registry = Registry::new("seam_test");
        registry.counter("appends", "Appends acked").inc_by(2);
        registry.counter("appends", "Appends acked").inc();
        registry
            .counter_with("errors", "Errors sent", &[("code", "fenced")])
            .inc();
        let depth = registry.gauge("depth", "Queue depth");
        registry.on_scrape(move || {
            depth.set(7);
        });
        let text = registry.render();
        for line in [
            "seam_test_appends_total 3",
            "seam_test_errors_total{code=\"fenced\"} 1",
            "seam_test_depth 7",
            concat!(
                "seam_test_build_info{version=\"",
                env!("CARGO_PKG_VERSION"),
                "\"} 1"
            ),
        ] {
            assert!(
                text.lines().any(|have| have == line),
                "no line {line:?} in\n{text}"
            );
        }
        assert_eq!(
            text.matches("# HELP seam_test_appends ").count(),
            1,
            "{text}"
        );
    }
}
