//! Builds metrics at the scrape, from values that are counted elsewhere.

use std::sync::{Arc, Mutex, PoisonError};

use prometheus::core::{Collector, Desc};
use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};

/// The metrics of one scrape. A registry sorts them, and omits those without a series.
#[derive(Debug, Default)]
pub struct Families(pub Vec<MetricFamily>);

impl Families {
    pub fn gauge(&mut self, name: &str, help: &str, value: impl Number) {
        self.gauges(name, help, &[]).add(&[], value);
    }

    pub fn counter(&mut self, name: &str, help: &str, total: impl Number) {
        self.counters(name, help, &[]).add(&[], total);
    }

    pub fn gauges<'a>(&'a mut self, name: &str, help: &str, labels: &'a [&'a str]) -> Family<'a> {
        Family { family: self.0.push_mut(family(name, help, MetricType::GAUGE, vec![])), labels }
    }

    pub fn counters<'a>(&'a mut self, name: &str, help: &str, labels: &'a [&'a str]) -> Family<'a> {
        Family { family: self.0.push_mut(family(name, help, MetricType::COUNTER, vec![])), labels }
    }

    /// A counter with one label, and its total for each value of that label.
    pub fn by_label(&mut self, name: &str, help: &str, label: &str, totals: &[(&str, u64)]) {
        let labels = [label];
        let mut family = self.counters(name, help, &labels);
        for &(value, total) in totals {
            family.add(&[value], total);
        }
    }
}

/// A metric to which series are being added.
#[derive(Debug)]
pub struct Family<'a> {
    family: &'a mut MetricFamily,
    labels: &'a [&'a str],
}

impl Family<'_> {
    /// Adds the series with these label values.
    pub fn add(&mut self, values: &[&str], value: impl Number) {
        let mut labels = Vec::from_iter(self.labels.iter().copied().zip(values.iter().copied()));
        labels.sort_unstable();
        let mut metric = Metric::from_label(labels.into_iter().map(label_pair).collect());

        if self.family.get_field_type() == MetricType::GAUGE {
            let mut gauge = Gauge::default();
            gauge.set_value(value.to_f64());
            metric.set_gauge(gauge);
        } else {
            let mut counter = Counter::default();
            counter.set_value(value.to_f64());
            metric.set_counter(counter);
        }
        self.family.mut_metric().push(metric);
    }
}

/// The value of a series.
pub trait Number {
    fn to_f64(self) -> f64;
}

macro_rules! numbers {
    ($($type:ty),*) => {$(
        impl Number for $type {
            fn to_f64(self) -> f64 {
                self as f64
            }
        }
    )*};
}
numbers!(i64, u64, usize);

impl Number for f64 {
    fn to_f64(self) -> f64 {
        self
    }
}

impl Number for bool {
    fn to_f64(self) -> f64 {
        f64::from(self)
    }
}

/// Exports the families that it was last given. A collector cannot await, so values that need a
/// request to another task are stored here before the scrape. A registry accepts only one.
#[derive(Debug, Clone, Default)]
pub struct Latest(Arc<Mutex<Vec<MetricFamily>>>);

impl Latest {
    pub fn set(&self, families: Families) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = families.0;
    }
}

impl Collector for Latest {
    fn desc(&self) -> Vec<&Desc> {
        Vec::new()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

pub(super) fn family(
    name: &str,
    help: &str,
    kind: MetricType,
    series: Vec<Metric>,
) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    family.set_help(help.to_owned());
    family.set_field_type(kind);
    family.set_metric(series);
    family
}

pub(super) fn label_pair((name, value): (impl Into<String>, impl Into<String>)) -> LabelPair {
    let mut pair = LabelPair::default();
    pair.set_name(name.into());
    pair.set_value(value.into());
    pair
}
