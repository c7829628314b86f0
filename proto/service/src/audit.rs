//! Logs logins and refusals with the target `audit`, and remembers the principals that the ACL mode
//! `warn` has let through and `enforce` would refuse.
//!
//! An event gets a line at once. Its repeats are counted for up to a minute, and then get one more
//! line. Clients choose the names in events, so the number of distinct ones is bounded too.

use parking_lot::Mutex;
use seamlog_wire::policy::{AccessDecision, MAX_NAME_BYTES, Refusal, WouldRefuse};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{Cursor, Write};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

const COUNT_FOR: Duration = Duration::from_secs(60);
/// The most distinct events of one principal in a minute. All failed logins share one such limit.
const EVENTS_PER_PRINCIPAL: usize = 64;
/// Once all principals together have this many distinct events in a minute, the limit of each drops
/// to [`FEW_EVENTS`].
const MANY_EVENTS: usize = 4096;
const FEW_EVENTS: usize = 4;
/// The log shows this much of a text whose size a client chooses.
const MAX_TEXT_BYTES: usize = 1024;
/// The most principals in [`Audit::would_refuse`]. The list must fit into an admin request.
const MAX_WOULD_REFUSE: usize = 500;
const DAY_S: u64 = 24 * 3600;

/// Where a request came from.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The principal as ACLs name it.
    pub principal: &'a str,
    /// The peer's address. For a forwarded call, metad sees the router's.
    pub addr: Option<SocketAddr>,
    /// The router that has received the request.
    pub router: Option<&'a str>,
}

/// The fields of a line. They hold no port, because that changes with each connection.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    principal: String,
    addr: Option<IpAddr>,
    router: Option<String>,
    operation: String,
    resource: Option<String>,
    outcome: &'static str,
    acl: Option<String>,
    why: Option<String>,
}

impl Event {
    fn new(source: Source<'_>, operation: impl fmt::Display, outcome: &'static str) -> Event {
        Event {
            principal: shorten(source.principal),
            addr: source.addr.map(|addr| addr.ip()),
            router: source.router.map(shorten),
            operation: shorten(operation),
            outcome,
            ..Event::default()
        }
    }

    fn write(&self, repeats: Option<u64>) {
        tracing::info!(
            target: "audit",
            principal = self.principal.as_str(),
            addr = self.addr.map(tracing::field::display),
            router = self.router.as_deref(),
            operation = self.operation.as_str(),
            resource = self.resource.as_deref(),
            outcome = self.outcome,
            acl = self.acl.as_deref(),
            // Release 0.3.0 had this name for the field.
            rule = self.acl.as_deref(),
            why = self.why.as_deref(),
            repeats,
            "a caller asked for access"
        );
    }
}

/// One principal's events of this minute.
#[derive(Default)]
struct Counts {
    repeats: BTreeMap<Event, u64>,
    /// The number of events that got no line.
    unlisted: u64,
}

#[derive(Default)]
struct Minute {
    /// Failed logins stand under `None`, so that a stranger cannot use up a principal's room.
    principals: BTreeMap<Option<String>, Counts>,
    /// The number of distinct events in `principals`.
    listed: usize,
}

impl Drop for Minute {
    /// Writes the counts, also when the process stops.
    fn drop(&mut self) {
        for (principal, counts) in &self.principals {
            for (event, repeats) in counts.repeats.iter().filter(|(_, repeats)| **repeats > 0) {
                event.write(Some(*repeats));
            }
            if counts.unlisted > 0 {
                tracing::info!(
                    target: "audit",
                    principal = principal.as_deref(),
                    count = counts.unlisted,
                    "further logins or refusals were too many to list"
                );
            }
        }
    }
}

/// An entry of the list, and the moment to which its age refers.
struct Noted(WouldRefuse, Instant);

impl Noted {
    fn age_s(&self) -> u64 {
        self.0.age_s.saturating_add(self.1.elapsed().as_secs())
    }
}

/// The audit of one process. Spawn [`Audit::run`] once.
#[derive(Default)]
pub struct Audit {
    minute: Mutex<Minute>,
    has_events: Notify,
    /// By principal.
    would_refuse: Mutex<BTreeMap<String, Noted>>,
}

impl Audit {
    /// Logs `decision` unless the ACLs allow the request. Fails if it must not be served.
    pub fn settle(&self, source: Source<'_>, decision: AccessDecision) -> Result<(), Refusal> {
        if let AccessDecision::WouldRefuse(refusal) | AccessDecision::Refused(refusal) = &decision {
            let outcome = self.note_refusal(source, refusal, !decision.allows());
            let event = Event {
                resource: Some(format!("{}:{}", refusal.resource_type, refusal.name)),
                acl: refusal.acl.as_ref().map(|acl| acl.to_string()),
                ..Event::new(source, refusal.operation, outcome)
            };
            self.record(Some(source.principal), event);
        }
        decision.into_result()
    }

    /// Logs a refusal that no ACL decides. `enforced` is false if the mode `warn` waives it.
    pub fn refusal(&self, source: Source<'_>, operation: &str, why: &str, enforced: bool) {
        let mut event = Event::new(source, operation, self.note_refusal(source, why, enforced));
        event.why = Some(shorten(why));
        self.record(Some(source.principal), event);
    }

    /// Logs a login. `failure` says why it failed, and must hold no password.
    pub fn login(&self, source: Source<'_>, mechanism: &str, failure: Option<&str>) {
        let outcome = failure.map_or("ok", |_| "refused");
        let mut event = Event::new(source, format_args!("login by {mechanism}"), outcome);
        event.why = failure.map(shorten);
        self.record(failure.is_none().then_some(source.principal), event);
    }

    /// Remembers a refusal that is not enforced, and returns the word for the outcome.
    fn note_refusal(&self, of: Source<'_>, why: impl fmt::Display, enforced: bool) -> &'static str {
        if enforced {
            return "refused";
        }
        self.remember(&WouldRefuse {
            principal: of.principal.to_owned(),
            refusal: why.to_string(),
            age_s: 0,
        });
        "would-refuse"
    }

    fn record(&self, principal: Option<&str>, event: Event) {
        let minute = &mut *self.minute.lock();
        let counts = minute.principals.entry(principal.map(shorten)).or_default();
        let room = if minute.listed < MANY_EVENTS {
            EVENTS_PER_PRINCIPAL
        } else {
            FEW_EVENTS
        };
        if let Some(repeats) = counts.repeats.get_mut(&event) {
            *repeats += 1;
        } else if counts.repeats.len() >= room {
            counts.unlisted += 1;
        } else {
            event.write(None);
            counts.repeats.insert(event, 0);
            minute.listed += 1;
            self.has_events.notify_one();
        }
    }

    /// Adds `entry` to the list, unless that has a later one of the principal. A full list drops
    /// its oldest entry.
    pub fn remember(&self, entry: &WouldRefuse) {
        let entry = WouldRefuse {
            principal: entry.principal.chars().take(MAX_NAME_BYTES).collect(),
            refusal: shorten(&entry.refusal),
            age_s: entry.age_s,
        };
        let mut list = self.would_refuse.lock();
        if list
            .get(&entry.principal)
            .is_none_or(|known| known.age_s() >= entry.age_s)
        {
            list.insert(entry.principal.clone(), Noted(entry, Instant::now()));
        }
        if list.len() > MAX_WOULD_REFUSE {
            let oldest = list.values().max_by_key(|noted| noted.age_s());
            let oldest = oldest.expect("the list is full").0.principal.clone();
            list.remove(&oldest);
        }
    }

    /// Lists, by principal, the latest request of the last day that only the mode `warn` allowed.
    pub fn would_refuse(&self) -> Vec<WouldRefuse> {
        let list = self.would_refuse.lock();
        let aged = list.values().map(|noted| WouldRefuse {
            age_s: noted.age_s(),
            ..noted.0.clone()
        });
        aged.filter(|entry| entry.age_s <= DAY_S).collect()
    }

    /// Writes the counts of repeats each minute. Never returns.
    pub async fn run(&self) {
        loop {
            self.has_events.notified().await;
            tokio::time::sleep(COUNT_FOR).await;
            let ended = std::mem::take(&mut *self.minute.lock());
            drop(ended);
        }
    }
}

/// Formats the first 1,024 bytes of `text`, and marks a cut with `...`.
pub fn shorten(text: impl fmt::Display) -> String {
    let mut buffer = Cursor::new([0; MAX_TEXT_BYTES]);
    let mark = write!(buffer, "{text}").map_or("...", |()| "");
    let written = &buffer.get_ref()[..buffer.position() as usize];
    String::from_utf8_lossy(written).into_owned() + mark
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(principal: &str, port: u16) -> Source<'_> {
        Source {
            principal,
            addr: Some(SocketAddr::from(([10, 0, 0, 1], port))),
            router: None,
        }
    }

    #[test]
    fn repeats_are_counted_and_a_flood_hides_nobody_else() {
        let audit = Audit::default();
        for port in 0..100 {
            audit.login(from(&format!("User:{port}"), port), "PLAIN", Some("no"));
            audit.refusal(from("User:noisy", port), "write", &port.to_string(), true);
        }
        for port in 0..3 {
            audit.refusal(from("User:quiet", port), "write", "no", true);
        }
        let minute = audit.minute.lock();
        let counts = minute.principals.values().map(|it| {
            (
                it.repeats.len(),
                it.repeats.values().sum::<u64>(),
                it.unlisted,
            )
        });
        assert_eq!(
            Vec::from_iter(counts),
            [(64, 0, 36), (64, 0, 36), (1, 2, 0)]
        );
        assert!(audit.would_refuse().is_empty());
    }

    #[test]
    fn the_list_keeps_each_principals_latest_refusal_for_a_day() {
        let audit = Audit::default();
        let earlier = |principal: &str, age_s| WouldRefuse {
            principal: principal.to_owned(),
            refusal: "earlier".to_owned(),
            age_s,
        };
        audit.refusal(from("User:a", 1), "write", "latest", false);
        audit.remember(&earlier("User:a", 3600));
        audit.remember(&earlier("User:b", DAY_S + 1));
        assert_eq!(audit.would_refuse().len(), 1);
        for number in 0..MAX_WOULD_REFUSE {
            audit.remember(&earlier(&format!("User:c{number}"), 3600));
        }
        let list = audit.would_refuse();
        assert_eq!(
            (list.len(), &*list[0].refusal),
            (MAX_WOULD_REFUSE, "latest")
        );
    }
}
