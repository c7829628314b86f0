//! The queries that the console repeats (ADR 75). They are cheap on a cluster of any size, and are
//! not part of the SDK's stable interface.

use crate::admin::Admin;
use crate::client::Client;
use crate::error::Error;
use crate::query::RangeQuery;
use seamlog_wire::admin::{RecentSegments, TopicSummary, request};
use seamlog_wire::gauges::{AckReport, HeadGauge, RangeSpan};
use seamlog_wire::msg::{FromRouter, ToRouter};

impl Admin {
    /// Returns the topics that the client may describe, internal ones too, sorted by name.
    #[doc(hidden)]
    pub async fn summarize_topics(&self) -> Result<Vec<TopicSummary>, Error> {
        self.read("list topics", request::SummarizeTopics).await
    }

    /// Returns the newest segments and rolls of the ranges in `span`.
    #[doc(hidden)]
    pub async fn recent_segments(&self, span: RangeSpan) -> Result<RecentSegments, Error> {
        let what = format!("describe topic {:?}", span.topic);
        self.read(&what, request::DescribeRecent { span }).await
    }
}

impl Client {
    /// Returns how full each head in `span` is, or `None` where its primary has not reported it.
    #[doc(hidden)]
    pub async fn head_gauges(&self, span: RangeSpan) -> Result<Vec<Option<HeadGauge>>, Error> {
        let what = format!("ask for the heads of {:?}", span.topic);
        let parse = |answer: &FromRouter| match answer {
            FromRouter::HeadGauges { heads } => Some(heads.clone()),
            _ => None,
        };
        let query = RangeQuery::of(ToRouter::HeadGauges { span }, self.request_timeout());
        let found = async { query.ask(self.connector()?, parse).await }.await;
        found.map_err(Error::during(what))
    }

    /// Returns the recent acks for `span` of the one router that this client is connected to.
    #[doc(hidden)]
    pub async fn ack_latency(&self, span: RangeSpan) -> Result<AckReport, Error> {
        let what = format!("ask for the acks of {:?}", span.topic);
        let parse = |answer: &FromRouter| match answer {
            FromRouter::AckLatency { report } => Some(report.clone()),
            _ => None,
        };
        let query = RangeQuery::of(ToRouter::AckLatency { span }, self.request_timeout());
        let found = async { query.ask(self.connector()?, parse).await }.await;
        found.map_err(Error::during(what))
    }
}
