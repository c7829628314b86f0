//! The listener for Seamlog's own protocol: frames over QUIC. It accepts the connections of
//! clients, and dispatches each stream by its first frame.
//!
//! It only translates between frames and calls of the service, which checks every request.

mod admin;
mod finish;
mod intake;
mod login;
mod peers;
mod produce;
mod tail;
mod throttled;
mod unread;

pub use login::Logins;
pub use peers::dial_peers;

use bytes::Bytes;
use finish::finish;
use futures::FutureExt;
use intake::{CONNECTION_BYTES, Intake, STREAM_BYTES};
use router_service::{Coordinators, LoginFailure, LoginMethod, Paid, RangeName, Session};
use seamlog_grpc::MAX_REQUEST_BYTES;
use seamlog_transport::net::IS_SIMULATED;
use seamlog_transport::quic::{
    self, Accepted, Acceptor, Connection, Greeter, QuicConfig, RecvStream, SendStream, code,
};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::codec::CLIENT_TOO_OLD;
use seamlog_wire::frame::Frame;
use seamlog_wire::identity::Levels;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::txn::Isolation;
use seamlog_wire::{ErrorCode, WireError};
use std::sync::Arc;
use std::time::Duration;

/// An estimate of the memory of a refused stream, until its client acknowledges the refusal.
const REFUSAL_BYTES: usize = 512;

/// What the connections of the listener share.
pub struct NativeListener {
    pub greeter: Greeter,
    pub logins: Logins,
    pub coordinators: Coordinators,
    /// The endpoint's settings.
    pub config: QuicConfig,
}

impl NativeListener {
    /// Serves each client connection in a task of its own. Closes the connections of other roles
    /// and of other clusters. Other routers connect here too, for their heartbeats.
    pub async fn accept_all(self, mut acceptor: Acceptor) {
        let listener = Arc::new(self);
        let mut strangers = acceptor.take_logins();
        loop {
            tokio::select! {
                biased;
                accepted = acceptor.accept() => match accepted {
                    Some(accepted) => listener.clone().admit(accepted),
                    None => return,
                },
                Some(connection) = strangers.recv() => {
                    seamlog_work::spawn(listener.clone().log_in(connection));
                }
            }
        }
    }

    fn admit(self: Arc<Self>, accepted: Accepted) {
        let connection = accepted.connection;
        let service = &self.logins.service;
        if let Some(list) = service.admit_peer(&accepted.principal) {
            quic::open_up(&connection, &self.config);
            seamlog_work::spawn(async move {
                let heartbeats = peers::serve(&list, &connection);
                self.greeter.serve_service(&connection, heartbeats).await;
            });
            return;
        }
        let admitted = if self.logins.methods.contains(&LoginMethod::Certificate) {
            service.admit(accepted.principal, connection.remote_address())
        } else {
            let why = "this router's `logins` take no certificate; log in";
            Err(LoginFailure::refused(why))
        };
        match admitted {
            Ok(session) => {
                seamlog_work::spawn(
                    async move { serve_connection(&self, &session, &connection).await },
                );
            }
            Err(LoginFailure::Refused(why)) => quic::close(&connection, code::NOT_AUTHORIZED, &why),
            Err(LoginFailure::Unavailable(why)) => quic::close(&connection, code::SHUTDOWN, why),
        }
    }

    async fn log_in(self: Arc<Self>, connection: Connection) {
        if let Some(session) = self.logins.open(&connection).await {
            Box::pin(serve_connection(&self, &session, &connection)).await;
        }
    }
}

/// Serves a client until its connection ends. Closes it if its principal is out of memory.
async fn serve_connection(
    listener: &Arc<NativeListener>,
    session: &Session,
    connection: &Connection,
) {
    let config = &listener.config;
    let _held = match session.keep_connection(CONNECTION_BYTES) {
        Ok(held) => held,
        Err(error) => {
            session.count_error(error.code);
            return quic::close(connection, code::OVERLOADED, &error.detail);
        }
    };
    quic::open_up(connection, config);
    let mut streams = quic::IncomingStreams::new(connection.clone(), config.max_bidi_streams);
    let intake = &Arc::<Intake>::default();
    let serve_streams = |client: Levels| async move {
        while let Some((mut send, recv, open)) = streams.accept().await {
            let paid = session.pay_for_call().await;
            let admitted = if client.is_retired() {
                Err(WireError::refused(ErrorCode::NotAuthorized, CLIENT_TOO_OLD))
            } else {
                session.keep_open(STREAM_BYTES)
            };
            match admitted {
                Ok(held) => {
                    let serving = session.clone();
                    let intake = intake.clone();
                    let origin = Origin {
                        listener: listener.clone(),
                        connection: connection.clone(),
                        levels: client,
                    };
                    session.tasks().spawn(seamlog_work::task(async move {
                        let received = send.stopped();
                        serve_stream(&serving, &origin, paid, &intake, send, recv).await;
                        // QUIC keeps the stream until the client acknowledges all of it.
                        if !IS_SIMULATED {
                            let _ = serving.stop().run_until_cancelled(received).await;
                        }
                        drop((open, held));
                    }));
                }
                Err(error) => {
                    session.count_error(error.code);
                    let Some(held) = session.shares().connections.overdraw(REFUSAL_BYTES) else {
                        return quic::close(connection, code::OVERLOADED, &error.detail);
                    };
                    // A refusal gets no task. A client whose window is full sees the stream end.
                    if let Ok(frame) = Frame::new(FromRouter::Error { error }).encode() {
                        let mut chunks = [held.attach_to(frame.head)];
                        let _ = send.write_all_chunks(&mut chunks).now_or_never();
                    }
                    drop(send);
                    // One packet can open thousands of streams.
                    tokio::task::yield_now().await;
                }
            }
        }
    };
    tokio::select! {
        biased;
        // This code sends the client to another router.
        why = session.until_closed() => quic::close(connection, code::SHUTDOWN, &why.detail),
        why = session.until_sent_away() => quic::close(connection, code::SHUTDOWN, why),
        () = session.until_expired() => {
            quic::close(connection, code::SHUTDOWN, &session.end_expired());
        }
        () = unread::watch(session, connection, intake, config.connection_window_bytes) => {}
        () = listener.greeter.serve_client(connection, serve_streams) => {}
    }
}

/// Where a stream comes from.
struct Origin {
    listener: Arc<NativeListener>,
    connection: Connection,
    /// What the client has said in its greeting.
    levels: Levels,
}

/// Serves one stream to its end. Returns `None` where the client needs no last message from here.
async fn serve_stream(
    session: &Session,
    origin: &Origin,
    paid: Paid,
    intake: &Intake,
    send: SendStream,
    recv: RecvStream,
) -> Option<()> {
    let coordinators = &origin.listener.coordinators;
    let mut reader = FrameReader::new(recv);
    let mut writer = FrameWriter::new(send);
    let mut payload = Bytes::new();
    let mut form = Form::Positional;
    let first = intake.read(session, &mut reader, MAX_REQUEST_BYTES as usize);
    let first = first.await.transpose()?.map(|(frame, _)| {
        // A stream may live long, so it keeps no payload that it does not need.
        if let ToRouter::Admin { .. }
        | ToRouter::Group
        | ToRouter::Transaction
        | ToRouter::Login { .. } = frame.msg
        {
            payload = frame.payload;
        }
        form = frame.form;
        frame.msg
    });
    let last = match first {
        Ok(ToRouter::ProduceOpen {
            topic,
            topic_id,
            range_index,
            transactional_id,
        }) => match session.writable(RangeName::new(topic, topic_id, range_index)) {
            Ok(range) => {
                let id = transactional_id.as_deref();
                let send = writer.into_inner();
                produce::serve(session, intake, form, range, id, send, reader).await;
                return None;
            }
            Err(error) => Err(error),
        },
        Ok(ToRouter::TailOpen {
            topic,
            topic_id,
            range_index,
            from,
            follow,
            isolation,
        }) => {
            let name = RangeName::new(topic, topic_id, range_index);
            match session.read(paid, name, from, follow, isolation).await {
                Ok(tail) => tail::serve(session, form, tail, &mut writer).await?,
                Err(error) => Err(error),
            }
        }
        Ok(ToRouter::Offsets {
            topic,
            topic_id,
            range_index,
        }) => {
            let name = RangeName::new(topic, topic_id, range_index);
            let found = session.offsets(paid, name, Isolation::Committed).await;
            found.map(|it| FromRouter::Offsets {
                range: it.range,
                earliest: it.log.start,
                latest: it.log.end,
                stable: Some(it.limit).filter(|stable| *stable < it.log.end),
            })
        }
        Ok(ToRouter::FindTime {
            topic,
            topic_id,
            range_index,
            by,
            target_ms,
        }) => {
            let name = RangeName::new(topic, topic_id, range_index);
            let found = tokio::select! {
                biased;
                found = session.offset_since(paid, name, by, target_ms) => found,
                _ = writer.stopped() => return None,
            };
            found.map(|offset| FromRouter::TimeFound { offset })
        }
        Ok(ToRouter::FindTopic { topic }) => {
            let found = session.find_topic(&topic);
            found.map(|(id, ranges)| FromRouter::TopicFound { id, ranges })
        }
        Ok(ToRouter::HeadGauges { span }) => {
            let found = session.head_gauges(paid, &span).await;
            found.map(|heads| FromRouter::HeadGauges { heads })
        }
        Ok(ToRouter::AckLatency { span }) => {
            let found = session.ack_latency(&span);
            found.map(|report| FromRouter::AckLatency { report })
        }
        Ok(ToRouter::Loads) => {
            let (own, others) = session.router_loads(paid);
            let own = Box::new(own);
            Ok(FromRouter::Loads { own, others })
        }
        Ok(ToRouter::Admin { timeout_ms }) => match admin::decode(session, payload).await {
            Ok((request, _held)) => {
                let limit = Duration::from_millis(timeout_ms);
                let call = session.admin_knowing(origin.levels.known, request, limit);
                Err(admin::serve(call, form, &mut writer).await?)
            }
            Err(error) => Err(error),
        },
        Ok(ToRouter::Group) => match coordinators
            .groups
            .serve_native(session, paid, payload)
            .await
        {
            Ok(answer) => return admin::answer(answer, form, &mut writer).await,
            Err(error) => Err(error),
        },
        Ok(ToRouter::Transaction) => {
            match coordinators
                .transactions
                .serve_native(session, paid, payload)
                .await
            {
                Ok(answer) => return admin::answer(answer, form, &mut writer).await,
                Err(error) => Err(error),
            }
        }
        Ok(ToRouter::MetadStatus { timeout_ms }) => {
            let call = session.metad_status(Duration::from_millis(timeout_ms));
            Err(admin::serve(call, form, &mut writer).await?)
        }
        Ok(ToRouter::Login { user }) => {
            let logins = &origin.listener.logins;
            Box::pin(logins.renew(session, &origin.connection, user.as_deref(), payload)).await
        }
        Ok(ToRouter::WhoAmI) => Ok(login::logged_in(session)),
        Ok(ToRouter::Append { .. }) => {
            let detail = "a produce stream begins with ProduceOpen, not with an append";
            session.count_violation("order", &detail);
            reader.stop(code::BAD_FRAME);
            Err(WireError::refused(ErrorCode::InvalidArgument, detail))
        }
        Err(error) => Err(error?),
    };
    let last = last.unwrap_or_else(|error| {
        session.count_error(error.code);
        FromRouter::Error { error }
    });
    writer.write(&Frame::new(last).form(form)).await.ok()?;
    finish(&mut writer).await
}
