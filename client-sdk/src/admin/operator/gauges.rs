//! The queries that the console repeats (ADR 75). They are cheap on a cluster of any size.

use super::Operator;
use crate::error::Error;
use crate::query::RangeQuery;
use seamlog_wire::admin::{RecentSegments, TopicSummary, request};
use seamlog_wire::gauges::{AckReport, HeadGauge, RangeSpan};
use seamlog_wire::msg::{FromRouter, ToRouter};

impl Operator {
    /// Returns the topics that the client may describe, internal ones too, sorted by name.
    pub async fn summarize_topics(&self) -> Result<Vec<TopicSummary>, Error> {
        self.read("list topics", request::SummarizeTopics).await
    }

    /// Returns the newest segments and rolls of the ranges in `span`.
    pub async fn recent_segments(&self, span: RangeSpan) -> Result<RecentSegments, Error> {
        let what = format!("describe topic {:?}", span.topic);
        self.read(&what, request::DescribeRecent { span }).await
    }

    /// Returns how full each head in `span` is, or `None` where its primary has not reported it.
    pub async fn head_gauges(&self, span: RangeSpan) -> Result<Vec<Option<HeadGauge>>, Error> {
        let what = format!("ask for the heads of {:?}", span.topic);
        let parse = |answer: &FromRouter| match answer {
            FromRouter::HeadGauges { heads } => Some(heads.clone()),
            _ => None,
        };
        let query = RangeQuery::of(ToRouter::HeadGauges { span }, self.client.request_timeout());
        let found = async { query.ask(self.client.connector()?, parse).await }.await;
        found.map_err(Error::during(what))
    }

    /// Returns the recent acks for `span` of the one router that this client is connected to.
    pub async fn ack_latency(&self, span: RangeSpan) -> Result<AckReport, Error> {
        let what = format!("ask for the acks of {:?}", span.topic);
        let parse = |answer: &FromRouter| match answer {
            FromRouter::AckLatency { report } => Some(report.clone()),
            _ => None,
        };
        let query = RangeQuery::of(ToRouter::AckLatency { span }, self.client.request_timeout());
        let found = async { query.ask(self.client.connector()?, parse).await }.await;
        found.map_err(Error::during(what))
    }
}
