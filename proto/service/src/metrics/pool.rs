//! Shows the use of each pool as metrics. A pool divides a server's resource among principals.

use super::{Registry, raise_to};
use seamlog_transport::pool::Pool;
use std::sync::Arc;

impl Registry {
    /// Creates a pool of which one principal may hold `limit`, and shows it with the label `name`.
    pub fn pool(&self, name: &str, limit: usize) -> Arc<Pool> {
        self.show_pool(name, Pool::new(limit))
    }

    /// Shows `pool` with the label `name`, and returns it.
    pub fn show_pool(&self, name: &str, pool: Arc<Pool>) -> Arc<Pool> {
        let limit = pool.limit();
        let labels = [("pool", name)];
        let help = "The most that one principal may hold of a pool";
        self.gauge_with("pool_limit", help, &labels)
            .set(limit as i64);
        let used = self.gauge_with("pool_used", "What all principals hold of a pool", &labels);
        let help = "Times that a principal had no room in a pool";
        let shortages = self.counter_with("pool_shortages", help, &labels);
        let shown = pool.clone();
        self.on_scrape(move || {
            used.set(shown.used() as i64);
            raise_to(&shortages, shown.shortages());
        });
        pool
    }
}
