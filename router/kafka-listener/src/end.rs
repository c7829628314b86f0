//! Why a Kafka connection ends.

use router_kafka_core::guard::BadRequest;
use std::fmt::Display;
use std::io;

pub enum End {
    /// The client has left or was idle, or the router stops.
    Quiet,
    /// The router disconnects the client. It counts that under `reason`, and logs `detail` once for
    /// each address.
    Cut {
        reason: &'static str,
        detail: String,
    },
}

impl End {
    pub fn cut(reason: &'static str, detail: impl Display) -> End {
        let detail = detail.to_string();
        End::Cut { reason, detail }
    }
}

impl From<BadRequest> for End {
    fn from(why: BadRequest) -> End {
        End::cut("request", why)
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> End {
        // rustls reports a bad TLS record as `InvalidData`. Other errors mean that the connection
        // has broken.
        if error.kind() == io::ErrorKind::InvalidData {
            return End::cut("tls", error);
        }
        End::Quiet
    }
}
