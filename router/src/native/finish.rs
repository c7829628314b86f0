//! Ends a client's stream after its last message.

use seamlog_transport::stream::FrameWriter;
use std::time::Duration;

/// How long the router waits for a client to receive a stream's last message.
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Ends a stream, and waits briefly until the client has it all. Returns `None` if it was broken.
pub async fn finish(writer: &mut FrameWriter) -> Option<()> {
    writer.finish().ok()?;
    // A shutdown closes the connection after this task, which drops whatever has not arrived.
    let _ = tokio::time::timeout(LAST_MESSAGE_TIMEOUT, writer.stopped()).await;
    Some(())
}
