//! An identity provider on loopback that signs whichever tokens a test wants.

use crate::world::World;
use router::{KafkaAuth, LoginMethod, RouterConfig};
use router_token::signer::Signer;
use seamlog_transport::clock::unix_ms;
use seamlog_transport::scram::new_user;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::policy::{Mode, PolicyChange};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone)]
pub struct Provider {
    issuer: String,
    state: Arc<Mutex<State>>,
}

pub struct State {
    /// The only key that the provider publishes.
    pub signer: Signer,
    /// If set, the answer to each request. An empty one never comes.
    pub trouble: Option<String>,
    /// The path of each request so far.
    pub requests: Vec<String>,
}

impl Provider {
    pub async fn start() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = Provider {
            issuer: format!("http://{}", listener.local_addr().unwrap()),
            state: Arc::new(Mutex::new(State {
                signer: Signer::new("first"),
                trouble: None,
                requests: Vec::new(),
            })),
        };
        let serving = provider.clone();
        tokio::spawn(async move {
            loop {
                tokio::spawn(serving.clone().answer(listener.accept().await.unwrap().0));
            }
        });
        provider
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn url(&self, path: &str) -> String {
        format!("{}{path}", self.issuer)
    }

    pub fn claims(&self, name: &str, life_ms: u64) -> Value {
        let exp = (unix_ms() + life_ms) as f64 / 1000.0;
        json!({ "iss": self.issuer, "aud": "seamlog", "sub": name, "exp": exp })
    }

    /// Returns a token of `name` that lasts longer than any test.
    pub fn token(&self, name: &str) -> String {
        self.token_for(name, 86_400_000)
    }

    pub fn token_for(&self, name: &str, life_ms: u64) -> String {
        self.state().signer.sign(&self.claims(name, life_ms))
    }

    /// Starts a router whose listeners take all logins, and that allows no skew. The token's holder
    /// `ann` and the user `bob`, whose password is `secret`, may use the topic.
    pub async fn world(&self, tune: impl FnOnce(&mut RouterConfig)) -> World {
        let oidc = json!({ "issuer": self.issuer, "audience": "seamlog", "clock_skew_ms": 0 });
        let world = World::start_with(|it| {
            it.kafka.as_mut().unwrap().auth = Some(KafkaAuth::Sasl);
            it.logins
                .extend([LoginMethod::Password, LoginMethod::Token]);
            it.oidc = serde_json::from_value(oidc).unwrap();
            tune(it);
        });
        let world = world.await;
        for change in [
            PolicyChange::SetMode(Mode::Enforce),
            PolicyChange::SetUser(Box::new(new_user("bob", "secret"))),
            PolicyChange::AddAcl("allow User:bob all topic:t".parse().unwrap()),
            PolicyChange::AddAcl("allow User:oidc:ann all topic:t".parse().unwrap()),
        ] {
            world.publish(MetaItem::Policy(change)).await;
        }
        world
    }

    async fn answer(self, mut stream: TcpStream) -> Option<()> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.ok()?.into());
        }
        let path = head.split(' ').nth(1)?;
        let answer = {
            let mut state = self.state();
            state.requests.push(path.to_owned());
            let body = match path {
                "/keys" => json!({ "keys": [state.signer.public()] }),
                _ => json!({ "issuer": self.issuer, "jwks_uri": self.url("/keys") }),
            };
            let sound = format!("HTTP/1.1 200 OK\r\n\r\n{body}");
            state.trouble.clone().unwrap_or(sound)
        };
        if answer.is_empty() {
            std::future::pending::<()>().await;
        }
        stream.write_all(answer.as_bytes()).await.ok()
    }
}
