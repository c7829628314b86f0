//! The header of each Raft call, which names its log, its sender and its receiver. An address says
//! nothing about the data folder behind it, so the receiver checks this header.

use super::member_file::LogName;
use super::types::RaftId;
use tonic::Request;

const KEY: &str = "seam-raft-route";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The log to which the sender belongs.
    pub log: LogName,
    /// The id of the sender's data folder.
    pub from: RaftId,
    /// The id of the data folder for which the call is meant.
    pub to: RaftId,
}

impl Route {
    /// Wraps `body` in a request with this header.
    pub fn request<T>(self, body: T) -> Request<T> {
        let Route { log, from, to } = self;
        let text = format!("{} {} {from} {to}", log.founder, log.lineage);
        let mut request = Request::new(body);
        request
            .metadata_mut()
            .insert(KEY, text.parse().expect("digits are a valid header"));
        request
    }

    /// Reads the header. Returns `None` if it is missing or malformed.
    pub fn of<T>(request: &Request<T>) -> Option<Route> {
        let mut words = request.metadata().get(KEY)?.to_str().ok()?.split(' ');
        let mut next = || words.next()?.parse().ok();
        let (founder, lineage, from, to) = (next()?, next()?, next()?, next()?);
        let log = LogName { founder, lineage };
        Some(Route { log, from, to })
    }
}
