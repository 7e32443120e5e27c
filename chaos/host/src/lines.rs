//! Messages between the processes of a fault: one JSON object on each line.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::mpsc::{Receiver, sync_channel};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Limit for the length of one message. Plans and observations are far shorter.
const LINE_BYTES_MAX: u64 = 1 << 20;
/// Capacity of the queue of received messages. When it is full, the sender has to wait.
const MESSAGES_MAX: usize = 64;

/// Writes one message.
pub(crate) fn write_line(output: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    output.write_all(&line)?;
    output.flush()
}

/// Reads one message.
pub(crate) fn read_line<T: DeserializeOwned>(input: &mut impl BufRead) -> io::Result<T> {
    let mut line = Vec::new();
    input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    if line.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(serde_json::from_slice(&line)?)
}

/// Reads messages in a thread. The channel closes at the end of the input, and after a line that is
/// not a message.
pub(crate) fn read_lines<T: DeserializeOwned + Send + 'static>(
    input: impl Read + Send + 'static,
) -> Receiver<T> {
    let (messages, inbox) = sync_channel(MESSAGES_MAX);
    std::thread::spawn(move || {
        let mut input = BufReader::new(input);
        while let Ok(message) = read_line(&mut input) {
            if messages.send(message).is_err() {
                return;
            }
        }
    });
    inbox
}
