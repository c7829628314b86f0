//! Lists and removes the routers that have registered to serve Kafka clients.

use super::Operator;
use crate::error::Error;
use seamlog_wire::admin::request;
use seamlog_wire::routers::RouterView;

impl Operator {
    /// Returns the routers that have registered a Kafka listener, running or not, ordered by
    /// broker id.
    pub async fn list_routers(&self) -> Result<Vec<RouterView>, Error> {
        self.read("list routers", request::ListRouters).await
    }

    /// Forgets a router, so that the others stop dialing it. Succeeds if there is no such router.
    /// Stop it first: a running router registers again, and gets a new broker id.
    pub async fn remove_router(&self, name: &str) -> Result<(), Error> {
        let request = request::RemoveRouter { name: name.into() };
        self.change(&format!("remove {name}"), request).await
    }
}
