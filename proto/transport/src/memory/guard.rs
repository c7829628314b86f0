//! Replaces `quic::guard`, which closes a connection when its peer's certificate is no longer
//! valid. In the simulator, certificates never expire.

use super::{Connection, Endpoint};
use crate::Role;
use crate::tls::{Distrust, Lease, TlsMaterial};
use rustls_pki_types::CertificateDer;

#[derive(Debug)]
pub struct Guard;

pub(super) fn dialed(
    _: &Endpoint,
    _: &Connection,
    _: &TlsMaterial,
    _: Role,
    _: Vec<CertificateDer<'static>>,
) -> Result<Guard, Distrust> {
    Ok(Guard)
}

pub(super) async fn admit(
    connection: &Connection,
    _: &TlsMaterial,
) -> Result<Option<Lease>, Distrust> {
    Ok(Some(Lease(connection.dialer())))
}

pub(super) fn accepted(_: Connection, _: Lease) {}

pub(super) fn is_renewal(_: &Connection) -> bool {
    false
}

pub(super) fn wants_login(_: &Connection) -> bool {
    false
}
