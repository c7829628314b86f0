//! The layer between `object_store` and its HTTP client. The library would read any answer into
//! memory whole, and would fail a listing at the first key that it cannot parse.

use async_trait::async_trait;
use futures::TryStreamExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::path::Path;
use object_store::{ClientConfigKey, ClientOptions};
use std::time::Duration;

/// The limit of one HTTP request. Two parts of 8 MiB fit into it even at 30 KB/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// The most bytes that are read of an error response. The error code is near its start.
const ERROR_BYTES: usize = 4 << 10;
/// The size limit of any other response, except an object's content. Azure lists 5,000 objects on a
/// page.
const PAGE_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let options = options.clone().with_timeout(REQUEST_TIMEOUT);
        let connect = |options: &ClientOptions| ReqwestConnector::default().connect(options);
        let allow_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        let client = match connect(&options) {
            // Plain HTTP needs no CA certificates. This client trusts no server that speaks TLS.
            Err(_) if allow_http.is_some_and(|allowed| allowed != "false") => {
                connect(&options.with_no_system_certificates(true))
            }
            client => client,
        };
        Ok(HttpClient::new(Bounded(client?)))
    }
}

#[derive(Debug)]
struct Bounded(HttpClient);

#[async_trait]
impl HttpService for Bounded {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_get = request.headers().contains_key("range");
        let mut query = request.uri().query().unwrap_or_default().split('&');
        let listing = query.find_map(|pair| match pair {
            "list-type=2" => Some(("Contents", "Key")),
            "comp=list" => Some(("Blob", "Name")),
            _ => None,
        });
        let response = self.0.execute(request).await?;
        let succeeded = response.status().is_success();
        if is_get && succeeded {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let limit = if succeeded { PAGE_BYTES } else { ERROR_BYTES };
        let mut body = body.bytes_stream();
        let mut bytes = Vec::new();
        while let Some(piece) = body.try_next().await? {
            let room = limit - bytes.len();
            bytes.extend_from_slice(&piece[..room.min(piece.len())]);
            if piece.len() > room && succeeded {
                let reason = format!("its answer has more than {} MiB", limit >> 20);
                return Err(HttpError::new_boxed(HttpErrorKind::Decode, reason.into()));
            } else if piece.len() > room {
                break;
            }
        }
        let text = String::from_utf8_lossy(&bytes);
        let text = match listing {
            Some((entry, key)) if succeeded => without_foreign_keys(&text, entry, key),
            _ => text.into_owned(),
        };
        Ok(HttpResponse::from_parts(head, text.into()))
    }
}

/// Returns the content of the first element `tag` in some XML.
pub(super) fn element<'a>(xml: &'a str, tag: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{tag}>"))?;
    Some(rest.split_once(&format!("</{tag}>"))?.0)
}

/// Removes each element `entry` whose element `key` the library would refuse or change. It would
/// take the marker of a folder, `a/`, for the object `a`.
fn without_foreign_keys(page: &str, entry: &str, key: &str) -> String {
    let (open, close) = (format!("<{entry}>"), format!("</{entry}>"));
    // XML writes a control character as a number.
    let is_foreign =
        |key: &str| key.contains("&#") || !Path::parse(key).is_ok_and(|path| path.as_ref() == key);
    page.split_inclusive(&close)
        .map(|stretch| match stretch.split_once(&open) {
            Some((before, entry)) if element(entry, key).is_some_and(is_foreign) => before,
            _ => stretch,
        })
        .collect()
}
