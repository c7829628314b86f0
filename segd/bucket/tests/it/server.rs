//! An HTTP server that answers as a test says, for what no real bucket does on request.

use crate::child;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex};

/// The heads of the requests so far.
#[derive(Clone, Default)]
pub struct Requests(Arc<Mutex<Vec<String>>>);

impl Requests {
    pub fn count(&self, start: &str) -> usize {
        let heads = self.0.lock().unwrap();
        heads.iter().filter(|head| head.starts_with(start)).count()
    }
}

/// Runs the current test in a child that has credentials for each cloud, and then these variables.
/// All endpoints name one socket, which the child gets as its standard input.
pub fn run_child(case: &str, variables: &[(&str, &str)]) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    child::run(case, |command| {
        command.env_clear().stdin(OwnedFd::from(listener));
        for name in [
            "AWS_ENDPOINT_URL",
            "AWS_METADATA_ENDPOINT",
            "GOOGLE_BASE_URL",
            "AZURE_STORAGE_ENDPOINT",
        ] {
            command.env(name, &endpoint);
        }
        command.envs([
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", "id-hunter2"),
            ("AWS_SECRET_ACCESS_KEY", "key-hunter2"),
            ("AWS_SESSION_TOKEN", "token-hunter2\n"),
            ("GOOGLE_ALLOW_HTTP", "true"),
            ("GOOGLE_BEARER_TOKEN", "token-hunter2"),
            ("AZURE_ALLOW_HTTP", "true"),
            ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
            ("AZURE_STORAGE_SAS_KEY", "sv=1&sig=hunter2"),
            // The child finds no CA certificates.
            ("SSL_CERT_FILE", "/dev/null"),
        ]);
        command.envs(variables.iter().copied())
    });
}

/// Serves the child's socket. `answer` gets the head of a request, and returns the whole response.
pub fn serve(answer: fn(&str) -> String) -> Requests {
    let listener = TcpListener::from(io::stdin().as_fd().try_clone_to_owned().unwrap());
    let requests = Requests::default();
    let seen = requests.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            // A client may hang up at any time.
            let _ = stream.and_then(|stream| exchange(&stream, answer, &seen));
        }
    });
    requests
}

fn exchange(mut stream: &TcpStream, answer: fn(&str) -> String, seen: &Requests) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while reader.read_line(&mut head)? > 2 {}
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let length = length.map_or(0, |length| length.parse().unwrap());
    io::copy(&mut reader.take(length), &mut io::sink())?;
    seen.0.lock().unwrap().push(head.clone());
    stream.write_all(answer(&head).as_bytes())
}

/// Returns a response with a true length. Each of the `headers` ends in a newline.
pub fn response(status: u16, headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 {status} X\r\nconnection: close\r\netag: \"1\"\r\n{headers}\
         content-length: {length}\r\n\r\n{body}"
    )
}
