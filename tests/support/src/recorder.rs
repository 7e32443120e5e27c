//! An HTTP server that records its requests. It plays receivers, targets and other services.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use serde_json::Value;

/// A request that a [`Recorder`] got.
#[derive(Debug, Clone)]
pub struct Request {
    /// For example `POST`.
    pub method: String,
    /// The path, with its query.
    pub path: String,
    /// The headers, with their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: Vec<u8>,
}

impl Request {
    /// Returns the value of a header, or an empty text.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// Returns the body as JSON, or null.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    fn read(stream: &mut impl BufRead) -> Option<Request> {
        let mut lines = stream.lines();
        let first = lines.next()?.ok()?;
        let mut words = first.split(' ');
        let mut request = Request {
            method: words.next()?.to_owned(),
            path: words.next()?.to_owned(),
            headers: BTreeMap::new(),
            body: Vec::new(),
        };
        while let Some((name, value)) = lines.next()?.ok()?.split_once(':') {
            request.headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
        }
        request.body = vec![0; request.header("content-length").parse().unwrap_or(0)];
        stream.read_exact(&mut request.body).ok()?;
        Some(request)
    }
}

/// The bytes with which a [`Recorder`] answers.
#[derive(Debug, Clone)]
pub struct Response(String);

impl Response {
    /// An answer with a status and a body.
    pub fn new(status: u16, body: &str) -> Response {
        let reason = http::StatusCode::from_u16(status).expect("a status").canonical_reason();
        let reason = reason.unwrap_or_default();
        let length = body.len();
        Response(format!("HTTP/1.1 {status} {reason}\r\ncontent-length: {length}\r\n\r\n{body}"))
    }

    /// No answer: the connection stays open until the client gives up.
    pub fn never() -> Response {
        Response(String::new())
    }

    /// Adds a header.
    pub fn header(self, name: &str, value: &str) -> Response {
        Response(self.0.replacen("\r\n", &format!("\r\n{name}: {value}\r\n"), 1))
    }
}

/// A running server. It runs until the test program ends.
#[derive(Debug, Clone)]
pub struct Recorder {
    /// Where it listens.
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Recorder {
    /// Starts a server on loopback that answers each request with 200.
    pub fn start() -> Recorder {
        Recorder::answering(|_| Response::new(200, ""))
    }

    /// Starts a server on loopback.
    pub fn answering(answer: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Recorder {
        Recorder::listen("127.0.0.1:0", None, answer)
    }

    /// Starts a server at an address, with or without TLS.
    pub fn listen(
        address: &str,
        tls: Option<Arc<rustls::ServerConfig>>,
        answer: impl Fn(&Request) -> Response + Send + Sync + 'static,
    ) -> Recorder {
        let listener = TcpListener::bind(address).expect("a free port");
        let address = listener.local_addr().expect("its address");
        let recorder = Recorder { address, requests: Arc::default() };
        let server = recorder.clone();
        std::thread::spawn(move || {
            std::thread::scope(|threads| {
                for stream in listener.incoming().flatten() {
                    threads.spawn(|| match tls.clone() {
                        None => server.serve(stream, &answer),
                        Some(config) => {
                            let tls = rustls::ServerConnection::new(config).expect("a server");
                            server.serve(rustls::StreamOwned::new(tls, stream), &answer);
                        }
                    });
                }
            });
        });
        recorder
    }

    fn serve(&self, stream: impl Read + Write, answer: &dyn Fn(&Request) -> Response) {
        let mut reader = BufReader::new(stream);
        while let Some(request) = Request::read(&mut reader) {
            let Response(text) = answer(&request);
            let is_last = request.header("connection") == "close" && !text.is_empty();
            self.requests.lock().expect("not poisoned").push(request);
            let stream = reader.get_mut();
            let sent = stream.write_all(text.as_bytes()).and_then(|()| stream.flush());
            if sent.is_err() || is_last {
                return;
            }
        }
    }

    /// Returns all requests so far, in order.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().expect("not poisoned").clone()
    }

    /// Returns the bodies that are JSON, in order.
    pub fn bodies(&self) -> Vec<Value> {
        self.requests().iter().map(Request::json).filter(|body| !body.is_null()).collect()
    }

    /// Counts the requests for a path.
    pub fn count(&self, path: &str) -> usize {
        self.requests().iter().filter(|request| request.path == path).count()
    }
}
