//! Decides how long a connection may be silent.
//!
//! librdkafka may wait without end to send its offsets to a coordinator that has left the list of
//! brokers, until any of its connections changes (its issue 5511). So after a change of that list,
//! the router soon closes a silent connection on which such a client may wait (ADR 113).

use crate::apis::Request;

/// The usual limit, which is Kafka's default.
const USUAL_MS: u64 = 600_000;
/// The limit for a client that may be waiting. librdkafka looks for a coordinator at most once a
/// second.
const WAKING_MS: u64 = 3_000;
/// librdkafka keeps a coordinator for 15 minutes, and may learn of its departure 5 minutes late.
const COORDINATOR_MEMORY_MS: u64 = 20 * 60_000;
/// librdkafka connects again within 10 s.
const RECONNECT_MS: u64 = 15_000;

/// What a connection's requests say about its client.
#[derive(Clone, Copy, Debug, Default)]
pub struct IdleLimit {
    /// The client may be waiting if the list of brokers has changed within this time.
    suspect_ms: Option<u64>,
}

impl IdleLimit {
    pub fn note(&mut self, request: &Request) {
        if let Request::ApiVersions(it) = request {
            // This connection may replace the one that had the `AddOffsetsToTxn`.
            let (name, version) = (&it.client_software_name, &it.client_software_version);
            let is_librdkafka = name.starts_with("confluent-kafka")
                || name.contains("rdkafka")
                || version.contains("rdkafka");
            self.suspect_ms = is_librdkafka.then_some(RECONNECT_MS);
        } else if let Request::AddOffsetsToTxn(_) = request {
            self.suspect_ms = Some(COORDINATOR_MEMORY_MS);
        } else if !matches!(request, Request::AddPartitionsToTxn(_)) {
            self.suspect_ms = None;
        }
    }

    /// Returns how many milliseconds the client may take for its next request. `changed_within`
    /// says whether the list of brokers has changed within so many.
    pub fn ms(&self, changed_within: impl FnOnce(u64) -> bool) -> u64 {
        if self.suspect_ms.is_some_and(changed_within) {
            WAKING_MS
        } else {
            USUAL_MS
        }
    }
}

#[test]
fn only_a_client_that_may_wait_for_a_departed_coordinator_is_woken() {
    use kafka_protocol::messages::ApiVersionsRequest;
    let hello = |name: &'static str| {
        let request = ApiVersionsRequest::default().with_client_software_name(name.into());
        Request::ApiVersions(request)
    };
    let offsets = || Request::AddOffsetsToTxn(Default::default());
    let partitions = || Request::AddPartitionsToTxn(Default::default());
    let metadata = || Request::Metadata(Default::default());
    for (requests, changed_ms_ago, expected) in [
        (vec![hello("librdkafka")], 1_000, WAKING_MS),
        (
            vec![hello("confluent-kafka-go"), partitions()],
            1_000,
            WAKING_MS,
        ),
        (vec![hello("librdkafka")], 20_000, USUAL_MS),
        (vec![hello("librdkafka"), metadata()], 1_000, USUAL_MS),
        (vec![hello("apache-kafka-java")], 1_000, USUAL_MS),
        (vec![offsets(), partitions()], 600_000, WAKING_MS),
        (vec![offsets()], 3_600_000, USUAL_MS),
    ] {
        let mut limit = IdleLimit::default();
        requests.iter().for_each(|it| limit.note(it));
        assert_eq!(limit.ms(|ms| changed_ms_ago < ms), expected, "{requests:?}");
    }
}
