//! Switches a connection from plain text to TLS, with the command of each protocol.
//!
//! The reply in which the server agrees to TLS must be the last plain text that it sends. More
//! bytes would not be protected by TLS, so an attacker on the path could have injected them
//! (CVE-2011-0411).

use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::net;
use crate::run::{Attempt, Failure};
use crate::tls::der::Der;

/// Size limit of one reply.
const REPLY_BYTES_MAX: usize = 16 * 1024;
/// The LDAP extended request for StartTLS (RFC 4511, section 4.14), with OID
/// 1.3.6.1.4.1.1466.20037.
const LDAP_START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";
/// PostgreSQL's `SSLRequest` message.
const POSTGRES_SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// Asks the server for TLS. The caller starts the handshake afterwards.
pub(crate) async fn negotiate(
    attempt: &mut Attempt<'_>,
    stream: &mut TcpStream,
    protocol: &str,
) -> Result<(), Failure> {
    attempt.phases.begin("starttls");
    match protocol {
        "smtp" => {
            smtp(stream, "", "220").await?;
            let offered = smtp(stream, "EHLO probity.invalid\r\n", "250").await?;
            let words = |line: &str| {
                line.get(4..).is_some_and(|w| w.trim().eq_ignore_ascii_case("STARTTLS"))
            };
            if !offered.lines().any(words) {
                return Err(refused("the server does not offer STARTTLS"));
            }
            smtp(stream, "STARTTLS\r\n", "220").await.map(drop)
        }
        "ftp" => {
            numbered_reply(stream, "", "220").await?;
            numbered_reply(stream, "AUTH TLS\r\n", "234").await.map(drop)
        }
        "imap" => {
            check_reply(stream, "", |text| text.ends_with("\r\n"), |text| text.starts_with("* OK"))
                .await?;
            let tagged = |text: &str| {
                text.lines().last().is_some_and(|l| l.starts_with("a1 ")) && text.ends_with("\r\n")
            };
            check_reply(stream, "a1 STARTTLS\r\n", tagged, |text| {
                text.lines().last().is_some_and(|l| l.starts_with("a1 OK"))
            })
            .await
        }
        "pop3" => {
            check_reply(stream, "", |text| text.ends_with("\r\n"), |text| text.starts_with("+OK"))
                .await?;
            check_reply(
                stream,
                "STLS\r\n",
                |text| text.ends_with("\r\n"),
                |text| text.starts_with("+OK") && text.lines().count() == 1,
            )
            .await
        }
        "ldap" => negotiate_ldap(stream).await,
        "postgres" => {
            stream.write_all(POSTGRES_SSL_REQUEST).await.map_err(|e| io_error(&e))?;
            match stream.read_u8().await.map_err(|e| io_error(&e))? {
                b'S' => Ok(()),
                b'N' => Err(refused("the server returned N: it does not support TLS")),
                other => {
                    Err(protocol_error(&format!("the server returned {:?}", char::from(other))))
                }
            }
        }
        other => Err(Failure::new(
            Reason::Unsupported,
            format!("unsupported STARTTLS protocol {other:?}"),
        )),
    }
}

/// Sends an SMTP command, and returns the server's reply. Fails unless every line of the reply
/// starts with `code` (RFC 5321, section 4.2.1).
async fn smtp(stream: &mut TcpStream, command: &str, code: &str) -> Result<String, Failure> {
    let reply = numbered_reply(stream, command, code).await?;
    match reply.lines().find(|l| !l.starts_with(code)) {
        Some(line) => {
            Err(protocol_error(&format!("reply line {line:?} does not start with code {code}")))
        }
        None => Ok(reply),
    }
}

/// Finds the end of a reply that begins with a status code (RFC 959, section 4.2). The reply is a
/// single line, unless a `-` follows the code. In that case it ends with the next line that has the
/// same code without a `-`. The lines in between can be any text.
fn reply_end(text: &str) -> Option<usize> {
    let (mut end, mut first) = (0, None);
    for line in text.split_inclusive('\n') {
        if !line.ends_with('\n') {
            return None;
        }
        end += line.len();
        let continues = line.as_bytes().get(3) == Some(&b'-');
        match first {
            None if continues => first = line.get(..3),
            Some(code) if continues || line.get(..3) != Some(code) => {}
            _ => return Some(end),
        }
    }
    None
}

/// Sends a command, and reads a reply that begins with a number, as in SMTP and FTP.
async fn numbered_reply(
    stream: &mut TcpStream,
    command: &str,
    code: &str,
) -> Result<String, Failure> {
    let reply = read_reply(stream, command, |text| reply_end(text).is_some()).await?;
    let last = reply.lines().last().unwrap_or_default();
    if reply_end(&reply) != Some(reply.len()) {
        return Err(protocol_error("the server sent more data after its reply"));
    }
    if !last.starts_with(code) {
        return Err(refused(&format!("the server returned {last:?}, expected {code}")));
    }
    Ok(reply)
}

async fn check_reply(
    stream: &mut TcpStream,
    command: &str,
    is_complete: impl Fn(&str) -> bool,
    is_accepted: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let reply = read_reply(stream, command, is_complete).await?;
    if is_accepted(&reply) {
        Ok(())
    } else {
        Err(refused(&format!("the server returned {:?}", reply.lines().last().unwrap_or_default())))
    }
}

/// Sends a command, and reads until the reply is complete.
async fn read_reply(
    stream: &mut TcpStream,
    command: &str,
    is_complete: impl Fn(&str) -> bool,
) -> Result<String, Failure> {
    stream.write_all(command.as_bytes()).await.map_err(|e| io_error(&e))?;
    let mut bytes = Vec::new();
    loop {
        let mut buffer = [0; 1_024];
        let n = stream.read(&mut buffer).await.map_err(|e| io_error(&e))?;
        if n == 0 {
            return Err(Failure::new(
                Reason::ConnectionClosed,
                format!("the server closed the connection after {} bytes of a reply", bytes.len()),
            ));
        }
        bytes.extend_from_slice(&buffer[..n]);
        let text = String::from_utf8_lossy(&bytes);
        if is_complete(&text) {
            return Ok(text.into_owned());
        }
        if bytes.len() > REPLY_BYTES_MAX {
            return Err(protocol_error(&format!(
                "the reply has more than {REPLY_BYTES_MAX} bytes"
            )));
        }
    }
}

async fn negotiate_ldap(stream: &mut TcpStream) -> Result<(), Failure> {
    stream.write_all(LDAP_START_TLS).await.map_err(|e| io_error(&e))?;
    let mut bytes = Vec::new();
    loop {
        let mut buffer = [0; 1_024];
        let n = stream.read(&mut buffer).await.map_err(|e| io_error(&e))?;
        bytes.extend_from_slice(&buffer[..n]);
        if let Some((message, rest)) = Der(&bytes).next(0x30) {
            if rest.tag().is_some() {
                return Err(protocol_error("the server sent more data after its reply"));
            }
            let code = || {
                Der(message).next(0x02)?.1.inside(0x78)?.next(0x0a).map(|(code, _)| code.to_vec())
            };
            return match code().as_deref() {
                Some([0]) => Ok(()),
                Some(code) => {
                    Err(refused(&format!("the server returned LDAP result code {code:?}")))
                }
                None => {
                    Err(protocol_error("the server's response is not an LDAP extended response"))
                }
            };
        }
        if n == 0 || bytes.len() > REPLY_BYTES_MAX {
            return Err(protocol_error("the server's response is not an LDAP message"));
        }
    }
}

fn io_error(error: &std::io::Error) -> Failure {
    Failure::new(net::io_reason(error, Reason::ConnectionReset), error.to_string())
}

fn refused(message: &str) -> Failure {
    Failure::new(Reason::StarttlsRefused, message)
}

fn protocol_error(message: &str) -> Failure {
    Failure::new(Reason::ProtocolError, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multi_line_replies_end_with_the_same_number() {
        for (text, end) in [
            ("220 x\r\n", Some(7)),
            ("220 x", None),
            ("220-x\r\n", None),
            ("220-x\r\n220 y\r\n", Some(14)),
            // Lines in between are text, even if they begin with another number.
            ("220-x\r\n Welcome\r\n221 z\r\n220 y\r\n", Some(31)),
            ("234 go\r\n230 injected\r\n", Some(8)),
            ("\n", Some(1)),
            ("", None),
        ] {
            assert_eq!(reply_end(text), end, "{text:?}");
        }
    }
}
