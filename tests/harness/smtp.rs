//! A mail server that enforces the rules of SMTP (RFC 5321) and messages (RFC 5322): the order of
//! commands, TLS and a login before the first mail, the lengths of lines, and ASCII headers.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::strict::server_config;

/// The maximum length of an SMTP command, including the line end. The next constant limits each
/// line of a message, and also counts the line end.
const COMMAND_BYTES_MAX: usize = 512;
const LINE_BYTES_MAX: usize = 1_000;

/// A message that the server accepted.
#[derive(Debug, Clone)]
pub struct Mail {
    pub from: String,
    pub to: Vec<String>,
    /// The lines of the headers, with continued lines joined.
    pub headers: Vec<String>,
    /// The body, with quoted-printable characters decoded.
    pub body: String,
}

impl Mail {
    pub fn header(&self, name: &str) -> &str {
        let prefix = format!("{name}: ");
        self.headers.iter().find_map(|line| line.strip_prefix(&prefix)).unwrap_or_default()
    }
}

/// The accepted messages, in order.
#[derive(Debug, Clone, Default)]
pub struct Mailbox(Arc<Mutex<Vec<Mail>>>);

impl Mailbox {
    pub fn all(&self) -> Vec<Mail> {
        self.0.lock().expect("not poisoned").clone()
    }
}

trait Stream: Read + Write + Send {}
impl<S: Read + Write + Send> Stream for S {}

/// One session. The login is `probity` with the password `hunter2-hunter2`, or with the
/// token `mail-token`.
struct Session {
    stream: Box<dyn Stream>,
    is_encrypted: bool,
    is_logged_in: bool,
    from: Option<String>,
    to: Vec<String>,
}

impl Session {
    fn say(&mut self, text: &str) -> std::io::Result<()> {
        self.stream.write_all(text.as_bytes())?;
        self.stream.write_all(b"\r\n")?;
        self.stream.flush()
    }

    /// Reads one line, and returns it without the final CRLF. Fails if the line does not end in
    /// CRLF, contains another CR, or is longer than `max` bytes.
    fn line(&mut self, max: usize) -> std::io::Result<String> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            let mut byte = [0];
            self.stream.read_exact(&mut byte)?;
            line.push(byte[0]);
        }
        let text = String::from_utf8_lossy(&line).into_owned();
        let content = text.strip_suffix("\r\n").filter(|content| !content.contains('\r'));
        match content {
            Some(content) if line.len() <= max => Ok(content.to_owned()),
            _ => Err(std::io::Error::other(format!("an invalid line: {text:?}"))),
        }
    }

    fn is_login(&self, command: &str) -> bool {
        let (mechanism, encoded) = command.split_once(' ').unwrap_or_default();
        let right: &[u8] = match mechanism {
            "XOAUTH2" => b"user=probity\x01auth=Bearer mail-token\x01\x01",
            _ => b"\0probity\0hunter2-hunter2",
        };
        STANDARD.decode(encoded).is_ok_and(|login| login == right)
    }

    fn data(&mut self) -> std::io::Result<Result<Mail, String>> {
        let mut lines = Vec::new();
        loop {
            let line = self.line(LINE_BYTES_MAX)?;
            if line == "." {
                break;
            }
            lines.push(line.strip_prefix('.').unwrap_or(&line).to_owned());
        }
        let end = lines.iter().position(String::is_empty).unwrap_or(lines.len());
        let mut headers: Vec<String> = Vec::new();
        for line in &lines[..end] {
            match headers.last_mut() {
                Some(last) if line.starts_with([' ', '\t']) => last.push_str(line),
                _ => headers.push(line.clone()),
            }
        }
        if let Some(line) = lines.iter().find(|line| !line.is_ascii()) {
            return Ok(Err(format!("554 5.6.7 a line is not ASCII: {line}")));
        }
        for name in ["From", "To", "Date", "Message-ID", "Subject", "MIME-Version"] {
            let found =
                headers.iter().filter(|line| line.starts_with(&format!("{name}: "))).count();
            if found != 1 {
                return Ok(Err(format!("554 5.6.0 {found} headers {name}")));
            }
        }
        let body = decoded(&lines[end..].join("\n"));
        let (from, to) = (self.from.take().unwrap_or_default(), std::mem::take(&mut self.to));
        Ok(Ok(Mail { from, to, headers, body }))
    }

    fn serve(
        mut self,
        tls: &Arc<rustls::ServerConfig>,
        socket: TcpStream,
        mailbox: &Mailbox,
    ) -> std::io::Result<()> {
        self.say("220 mail.example.com ESMTP")?;
        loop {
            let line = self.line(COMMAND_BYTES_MAX)?;
            let (verb, rest) = line.split_once(' ').unwrap_or((&line, ""));
            match verb {
                "EHLO" if rest.is_empty() => self.say("501 5.5.4 a name is missing")?,
                "EHLO" if self.is_encrypted => {
                    self.say("250-hello\r\n250-8BITMIME\r\n250 AUTH PLAIN XOAUTH2")?
                }
                "EHLO" => self.say("250-hello\r\n250 STARTTLS")?,
                "STARTTLS" => {
                    self.say("220 2.0.0 go ahead")?;
                    let server = rustls::ServerConnection::new(tls.clone()).expect("a server");
                    let socket = socket.try_clone()?;
                    self.stream = Box::new(rustls::StreamOwned::new(server, socket));
                    self.is_encrypted = true;
                }
                "QUIT" => return self.say("221 2.0.0 bye"),
                _ if !self.is_encrypted => {
                    self.say("530 5.7.0 Must issue a STARTTLS command first")?
                }
                "AUTH" => {
                    self.is_logged_in = self.is_login(rest);
                    let answer =
                        if self.is_logged_in { "235 2.7.0 ok" } else { "535 5.7.8 wrong password" };
                    self.say(answer)?;
                }
                _ if !self.is_logged_in => self.say("530 5.7.0 Authentication required")?,
                "MAIL" => {
                    self.from = Some(address(rest));
                    self.say("250 2.1.0 ok")?;
                }
                "RCPT" if rest.contains("<gone@") => self.say("550 5.1.1 no such user")?,
                "RCPT" => {
                    self.to.push(address(rest));
                    self.say("250 2.1.5 ok")?;
                }
                "DATA" if self.from.is_none() || self.to.is_empty() => self.say("503 5.5.1 no")?,
                "DATA" => {
                    self.say("354 go ahead")?;
                    match self.data()? {
                        Ok(mail) => {
                            mailbox.0.lock().expect("not poisoned").push(mail);
                            self.say("250 2.0.0 queued")?;
                        }
                        Err(refused) => self.say(&refused)?,
                    }
                }
                _ => self.say("502 5.5.2 unknown")?,
            }
        }
    }
}

/// The address in `FROM:<a@example.com>`.
fn address(text: &str) -> String {
    text.split(['<', '>']).nth(1).unwrap_or_default().to_owned()
}

/// Decodes quoted-printable text.
fn decoded(text: &str) -> String {
    let (mut bytes, text) = (Vec::new(), text.replace("=\n", ""));
    let mut rest = text.as_bytes();
    while let [first, more @ ..] = rest {
        let hex = |b: &[u8]| u8::from_str_radix(std::str::from_utf8(b).ok()?, 16).ok();
        match more.get(..2).and_then(hex).filter(|_| *first == b'=') {
            Some(byte) => {
                bytes.push(byte);
                rest = &more[2..];
            }
            None => {
                bytes.push(*first);
                rest = more;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Starts the mail server with the certificate of coordinator c1. `tls` is a directory that
/// `probity ca init` created.
pub fn mail_server(tls: &Path) -> (SocketAddr, Mailbox) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address");
    let (mailbox, tls) = (Mailbox::default(), server_config(tls, false));
    let kept = mailbox.clone();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let (tls, mailbox) = (tls.clone(), kept.clone());
            std::thread::spawn(move || {
                let stream = Box::new(socket.try_clone().expect("a second handle"));
                let session = Session {
                    stream,
                    is_encrypted: false,
                    is_logged_in: false,
                    from: None,
                    to: Vec::new(),
                };
                // An aborted session has stored no mail.
                let _ = session.serve(&tls, socket, &mailbox);
            });
        }
    });
    (address, mailbox)
}
