//! The running server's answers. They are computed when someone first asks.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use super::answer::RuleAnswer;
use super::router::Router;
use crate::check::facts::backup_of;
use crate::daemon::Handle;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::engine::Paging;
use crate::remote::prometheus::Rule;

/// The last table of all rules, which the web UI polls.
pub(crate) type TableCache = Mutex<Option<Arc<RuleTable>>>;

#[derive(Debug)]
pub(crate) struct RuleTable {
    rules: Arc<[Rule]>,
    paging: Arc<Paging>,
    prepared: Arc<PreparedDelivery>,
    /// Whether tocsin applies its own `prometheus.yml` to pushed alerts.
    relabels: bool,
    answers: OnceLock<Vec<RuleAnswer>>,
}

impl RuleTable {
    pub(crate) fn new(daemon: &Handle, rules: Arc<[Rule]>) -> Self {
        Self {
            rules,
            paging: daemon.paging().unwrap_or_default(),
            prepared: Arc::clone(&daemon.prepared.borrow()),
            relabels: daemon.rules.borrow().changes_labels(),
            answers: OnceLock::new(),
        }
    }

    /// The table of all rules, or why they are unknown.
    pub(crate) async fn of_all_rules(
        daemon: &Handle,
        cache: &TableCache,
    ) -> Result<Arc<Self>, String> {
        let polled = daemon.polled_rules(None).await.ok_or("--prometheus.url is not set")?;
        let table = Self::new(daemon, polled.rules?);
        let mut cached = cache.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|old| !old.has_inputs_of(&table));
        Ok(Arc::clone(cached.get_or_insert_with(|| Arc::new(table))))
    }

    /// The first call blocks.
    pub(crate) fn answers(&self) -> &[RuleAnswer] {
        self.answers.get_or_init(|| {
            let file = self.prepared.config.prometheus.as_deref();
            let backup = backup_of(&self.prepared).map(Arc::as_ref);
            let router = Router::new(&self.paging, file, backup);
            router.answers(&self.rules, file.filter(|_| self.relabels))
        })
    }

    fn has_inputs_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.rules, &other.rules)
            && Arc::ptr_eq(&self.paging, &other.paging)
            && Arc::ptr_eq(&self.prepared, &other.prepared)
    }
}
