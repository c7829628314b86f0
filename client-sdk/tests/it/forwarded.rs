//! Admin calls through a router that follows a script: what the client repeats and reports.

use seamlog::unstable::TopicConfig;
use seamlog::{Client, ClientConfig, Error, Peer};
use seamlog_grpc::AdminMessage;
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{self, Acceptor, Greeter, QuicConfig};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_transport::{Role, TlsMaterial};
use seamlog_wire::admin::TopicInfo;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{Certainty, ErrorCode, WireError};
use std::time::Duration;

/// The router's answer to one call. With `None` it ends the stream without one.
type Reply = Option<Frame<FromRouter>>;

fn failure(error: WireError) -> Reply {
    Some(Frame::new(FromRouter::Error { error }))
}

fn exists() -> Reply {
    failure(WireError::refused(ErrorCode::AlreadyExists, "it exists"))
}

fn config(ranges: u32) -> TopicConfig {
    TopicConfig {
        ranges,
        ..TopicConfig::default()
    }
}

fn topic(ranges: u32) -> Reply {
    let info = TopicInfo {
        config: config(ranges),
        ..TopicInfo::default()
    };
    Some(Frame::new(FromRouter::AdminAnswer).payload(AdminMessage::pack(&info).body))
}

/// Creates a topic with two ranges. `script` has the replies on each connection, in order.
async fn create(script: Vec<Vec<Reply>>) -> Result<TopicInfo, Error> {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path()).unwrap();
    let tls = TlsMaterial::load(&ca.issue("router-1", Role::Router).unwrap()).unwrap();
    let any = "127.0.0.1:0".parse().unwrap();
    let router = quic::endpoint(any, &tls.with_greetings(), &QuicConfig::default()).unwrap();
    let name = "router".to_owned();
    let addr = router.local_addr().unwrap().to_string();
    let mut acceptor = Acceptor::new(router, Duration::from_secs(30));
    let script = std::sync::Arc::new(parking_lot::Mutex::new(script.into_iter()));
    tokio::spawn(async move {
        while let Some(accepted) = acceptor.accept().await {
            let connection = accepted.connection;
            let script = script.clone();
            let greeter = Greeter::new(Default::default(), &acceptor, Duration::from_secs(30));
            tokio::spawn(async move {
                greeter.serve_client(&connection, |_| async {}).await;
                // A spare dial opens no stream, and must not use up a part of the script.
                let mut replies = None;
                while let Ok((send, recv)) = connection.accept_bi().await {
                    FrameReader::new(recv).read::<ToRouter>().await.unwrap();
                    let next_part = || script.lock().next().unwrap().into_iter();
                    let reply = replies.get_or_insert_with(next_part).next().unwrap();
                    let mut writer = FrameWriter::new(send);
                    if let Some(frame) = reply {
                        writer.write(&frame).await.unwrap();
                    }
                    let _ = writer.finish();
                }
            });
        }
    });
    let paths = ca.issue("client", Role::Client).unwrap();
    let settings = ClientConfig::new(vec![Peer { name, addr }], Vec::new(), paths);
    let admin = Client::new(settings).unwrap().operator();
    admin.create_topic("new", config(2)).await
}

#[tokio::test]
async fn a_creation_whose_answer_was_lost_accepts_only_a_topic_with_its_settings() {
    let in_doubt = failure(WireError::unknown(ErrorCode::DeadlineExceeded, "late"));
    for lost in [None, in_doubt] {
        let script = |ranges| vec![vec![lost.clone()], vec![exists(), topic(ranges)]];
        assert_eq!(create(script(2)).await.unwrap().config, config(2));
        let error = create(script(3)).await.unwrap_err();
        assert_eq!(error.code(), Some(seamlog::ErrorCode::AlreadyExists));
    }
}

#[tokio::test]
async fn a_client_leaves_a_router_that_cannot_reach_metad_and_stays_certain() {
    let cut_off = failure(WireError::retry(ErrorCode::DeadlineExceeded, "no member"));
    let error = create(vec![vec![cut_off], vec![exists(), topic(2)]])
        .await
        .unwrap_err();
    assert_eq!(error.code(), Some(seamlog::ErrorCode::AlreadyExists));
    assert_eq!(error.certainty(), Certainty::Definite);
}
