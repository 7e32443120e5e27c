use super::*;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

const MS: u64 = 1_000;

/// Starts a TCP server that sends all received data back to the client. Returns the server's
/// address.
async fn echo() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut read, mut write) = stream.split();
                let _ = tokio::io::copy(&mut read, &mut write).await;
                let _ = write.shutdown().await;
            });
        }
    });
    address
}

async fn start(listen: &str, upstream: SocketAddr) -> Proxy {
    let listen = listen.parse().expect("an address");
    let config = ProxyConfig { name: "p".to_owned(), listen, upstream: upstream.to_string() };
    Proxy::start(config, 1).await.expect("starts")
}

async fn proxy_to(upstream: SocketAddr) -> Proxy {
    start("127.0.0.1:0", upstream).await
}

async fn connect(proxy: &Proxy) -> TcpStream {
    TcpStream::connect(proxy.local_addr().socket).await.expect("connects")
}

/// Test data in which any missing, duplicated or moved piece can be detected.
fn pattern(length: usize) -> Vec<u8> {
    (0..length as u32 / 4).flat_map(|i| i.wrapping_mul(2_654_435_761).to_le_bytes()).collect()
}

/// Sends data through an echo server, and returns what comes back.
async fn exchange(stream: TcpStream, data: Vec<u8>) -> io::Result<Vec<u8>> {
    let (mut read, mut write) = stream.into_split();
    let sending = tokio::spawn(async move {
        write.write_all(&data).await?;
        write.shutdown().await
    });
    let mut received = Vec::new();
    read.read_to_end(&mut received).await?;
    sending.await.expect("no panic")?;
    Ok(received)
}

#[tokio::test]
async fn large_data_arrives_whole_while_toxics_come_and_go() {
    let proxy = proxy_to(echo().await).await;
    let data = pattern(48 << 20);
    let transfer = tokio::spawn(exchange(connect(&proxy).await, data.clone()));

    let latency = Effect::Latency { delay_us: 2 * MS, jitter_us: 2 * MS };
    let slicer = Effect::Slicer { size: 20_000, variation: 5_000, delay_us: 0 };
    let mut changes = 0;
    while !transfer.is_finished() {
        let toxics = match changes % 4 {
            0 => vec![Toxic::always(1, Stream::Upstream, latency)],
            1 => vec![Toxic::always(2, Stream::Downstream, slicer)],
            2 => Vec::new(),
            _ => [Stream::Upstream, Stream::Downstream]
                .map(|stream| Toxic::always(3, stream, latency))
                .to_vec(),
        };
        proxy.set_toxics(toxics);
        changes += 1;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }

    let received = transfer.await.expect("no panic").expect("the connection survives");
    assert!(received == data, "{} of {} bytes", received.len(), data.len());
    assert!(changes > 4, "the toxics changed only {changes} times");
    let all = Traffic { received: data.len() as u64, sent: data.len() as u64 };
    assert_eq!((proxy.traffic(Stream::Upstream), proxy.traffic(Stream::Downstream)), (all, all));
}

#[tokio::test]
async fn bytes_are_counted_while_the_connection_is_open() {
    let proxy = proxy_to(echo().await).await;
    let mut stream = connect(&proxy).await;
    for round in 1..=3 {
        stream.write_all(b"hello").await.expect("writes");
        stream.read_exact(&mut [0; 5]).await.expect("answers");
        let traffic = proxy.traffic(Stream::Upstream);
        assert_eq!(traffic, Traffic { received: 5 * round, sent: 5 * round });
    }
}

#[tokio::test]
async fn data_that_is_sent_before_the_proxy_accepts_arrives_once() {
    let proxy = proxy_to(echo().await).await;
    let mut all = 0;
    for length in [4, 4_096, 20_000] {
        // The proxy runs on this thread, so it accepts only after this write.
        let mut early = std::net::TcpStream::connect(proxy.local_addr().socket).expect("connects");
        std::io::Write::write_all(&mut early, &pattern(length)).expect("writes");
        early.set_nonblocking(true).expect("a socket");
        let stream = TcpStream::from_std(early).expect("a socket");

        let received = exchange(stream, Vec::new()).await.expect("passes");

        assert!(received == pattern(length), "{} of {length} bytes", received.len());
        all += length as u64;
        assert_eq!(proxy.traffic(Stream::Upstream), Traffic { received: all, sent: all });
    }
}

async fn proxy_to_name(upstream: String) -> Proxy {
    let listen = "127.0.0.1:0".parse().expect("an address");
    Proxy::start(ProxyConfig { name: "p".to_owned(), listen, upstream }, 1).await.expect("starts")
}

#[tokio::test]
async fn upstream_can_be_a_host_name() {
    let proxy = proxy_to_name(format!("localhost:{}", echo().await.port())).await;

    let received = exchange(connect(&proxy).await, pattern(400)).await;

    assert_eq!(received.expect("passes"), pattern(400));
}

#[tokio::test]
async fn client_is_reset_when_the_upstream_has_no_address() {
    let proxy = proxy_to_name("no port".to_owned()).await;

    let end = connect(&proxy).await.read(&mut [0; 1]).await;

    assert_eq!(end.map_err(|e| e.kind()), Err(io::ErrorKind::ConnectionReset));
}

#[tokio::test]
async fn server_can_speak_first_and_listen_after_it_has_closed_its_direction() {
    let upstream = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let proxy = proxy_to(upstream.local_addr().expect("bound")).await;
    let mut client = connect(&proxy).await;
    let (mut server, _) = upstream.accept().await.expect("a connection");
    let (mut greeting, mut answer) = (String::new(), String::new());

    server.write_all(b"hello").await.expect("writes");
    server.shutdown().await.expect("closes");
    client.read_to_string(&mut greeting).await.expect("reads");
    client.write_all(b"bye").await.expect("writes");
    drop(client);
    server.read_to_string(&mut answer).await.expect("reads");

    assert_eq!((greeting.as_str(), answer.as_str()), ("hello", "bye"));
}

#[tokio::test]
async fn more_clients_than_one_turn_takes_are_served() {
    let proxy = proxy_to(echo().await).await;
    // The proxy runs on this thread, so it finds all clients at once, and later all their data.
    let connect = |_| std::net::TcpStream::connect(proxy.local_addr().socket).expect("connects");
    let mut clients: Vec<_> = (0..100).map(connect).collect();
    tokio::time::sleep(Duration::from_millis(100)).await;
    for client in &mut clients {
        std::io::Write::write_all(client, b"hello").expect("writes");
        client.set_nonblocking(true).expect("a socket");
    }

    for client in clients.into_iter().rev() {
        let stream = TcpStream::from_std(client).expect("a socket");
        assert_eq!(exchange(stream, Vec::new()).await.expect("passes"), b"hello");
    }
}

#[tokio::test]
async fn client_that_does_not_read_stops_only_its_own_data() {
    let proxy = proxy_to(echo().await).await;
    let (mut read, mut write) = connect(&proxy).await.into_split();
    let data = pattern(96 << 20);
    let mut unsent = &data[..];
    while let Ok(written) =
        tokio::time::timeout(Duration::from_millis(200), write.write_buf(&mut unsent)).await
    {
        assert!(written.expect("writes") > 0, "the proxy took all data");
    }
    drop(write);

    let other = exchange(connect(&proxy).await, pattern(400)).await;
    let mut received = Vec::new();
    read.read_to_end(&mut received).await.expect("reads");

    assert_eq!(other.expect("passes"), pattern(400));
    let sent = data.len() - unsent.len();
    assert!(received == data[..sent], "{} of {sent} bytes", received.len());
}

#[tokio::test]
async fn connection_that_lost_all_data_closes_when_the_toxics_end() {
    let proxy = proxy_to(echo().await).await;
    let mut stream = connect(&proxy).await;
    let black_hole = |stream| Toxic::always(0, stream, Effect::Timeout { after_us: None });
    proxy.set_toxics([Stream::Upstream, Stream::Downstream].map(black_hole).to_vec());
    stream.write_all(b"hello").await.expect("writes");
    let early = tokio::time::timeout(Duration::from_millis(200), stream.read(&mut [0; 5])).await;

    proxy.set_toxics(Vec::new());

    assert!(early.is_err(), "{early:?}");
    assert_eq!(stream.read(&mut [0; 5]).await.expect("closed, not reset"), 0);
}

#[tokio::test]
async fn client_is_reset_when_the_upstream_refuses() {
    let closed = TcpSocket::new_v4().expect("a socket");
    closed.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let proxy = proxy_to(closed.local_addr().expect("bound")).await;
    for first in ["", "hello"] {
        let mut early = std::net::TcpStream::connect(proxy.local_addr().socket).expect("connects");
        std::io::Write::write_all(&mut early, first.as_bytes()).expect("writes");
        early.set_nonblocking(true).expect("a socket");

        let end = TcpStream::from_std(early).expect("a socket").read(&mut [0; 1]).await;

        assert_eq!(end.map_err(|e| e.kind()), Err(io::ErrorKind::ConnectionReset), "{first:?}");
    }
}

#[tokio::test]
async fn early_reset_of_a_client_does_not_become_an_orderly_close() {
    let upstream = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let proxy = proxy_to(upstream.local_addr().expect("bound")).await;
    // The proxy runs on this thread, so it accepts only after the reset.
    let early = std::net::TcpStream::connect(proxy.local_addr().socket).expect("connects");
    socket2::SockRef::from(&early).set_linger(Some(Duration::ZERO)).expect("a socket");
    drop(early);
    tokio::time::sleep(Duration::from_millis(100)).await;
    let mut next = connect(&proxy).await;
    next.write_all(b"x").await.expect("writes");

    let (mut first, _) = upstream.accept().await.expect("a connection");

    assert_ne!(first.read(&mut [0; 1]).await.ok(), Some(0), "the upstream saw an orderly close");
}

#[tokio::test]
async fn toxic_reaches_a_connection_that_still_waits_for_its_upstream() {
    // The kernel drops the proxy's SYN while another connection fills the backlog.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let upstream = socket.listen(0).expect("listens");
    let address = upstream.local_addr().expect("bound");
    let _other = TcpStream::connect(address).await.expect("connects");
    let proxy = proxy_to(address).await;
    let mut client = connect(&proxy).await;
    tokio::time::sleep(Duration::from_millis(100)).await;

    let limit = Effect::LimitData { bytes: 3 };
    proxy.set_toxics(vec![Toxic::always(0, Stream::Downstream, limit)]);
    upstream.accept().await.expect("the other connection");
    let (mut server, _) = upstream.accept().await.expect("the proxy's connection");
    server.write_all(b"hello").await.expect("writes");
    drop(server);

    let mut received = String::new();
    client.read_to_string(&mut received).await.expect("closed, not reset");
    assert_eq!(received, "hel");
}

#[tokio::test]
async fn lost_direction_delivers_its_data_when_the_loss_ends() {
    let proxy = proxy_to(echo().await).await;
    let mut stream = connect(&proxy).await;
    proxy.set_toxics(vec![Toxic::always(0, Stream::Upstream, Effect::Loss { ppm: 1_000_000 })]);
    stream.write_all(b"hello").await.expect("writes");
    let mut answer = [0; 5];
    let early = tokio::time::timeout(Duration::from_millis(200), stream.read(&mut answer)).await;
    assert!(early.is_err(), "{early:?}");
    assert!(proxy.disturbed() > 0);

    proxy.set_toxics(Vec::new());
    stream.read_exact(&mut answer).await.expect("answers");
    assert_eq!(&answer, b"hello");
}

#[tokio::test]
async fn toxics_end_connections_as_they_should() {
    let reset = Effect::Reset { after_us: 0, waits_for_data: true };
    for (effect, expected) in [
        (Effect::LimitData { bytes: 3 }, Ok(b"hel".to_vec())),
        (Effect::Timeout { after_us: Some(50 * MS) }, Ok(Vec::new())),
        (reset, Err(io::ErrorKind::ConnectionReset)),
    ] {
        let proxy = proxy_to(echo().await).await;
        proxy.set_toxics(vec![Toxic::always(0, Stream::Downstream, effect)]);
        let mut stream = connect(&proxy).await;
        stream.write_all(b"hello").await.expect("writes");
        let mut received = Vec::new();
        let end = stream.read_to_end(&mut received).await;
        assert_eq!(end.map(|_| received).map_err(|e| e.kind()), expected, "{effect:?}");
        assert!(proxy.disturbed() > 0, "{effect:?}");
    }
}

#[tokio::test]
async fn bandwidth_limits_the_sender() {
    let proxy = proxy_to(echo().await).await;
    let rate = 4 << 20;
    proxy.set_toxics(vec![Toxic::always(0, Stream::Upstream, Effect::Bandwidth { rate })]);
    let start = tokio::time::Instant::now();
    let data = pattern(2 << 20);
    let received = exchange(connect(&proxy).await, data.clone()).await.expect("passes");
    assert!(received == data);
    // Only a lower limit: a busy machine is slower.
    assert!(start.elapsed() >= Duration::from_millis(450), "{:?}", start.elapsed());
}

#[tokio::test]
async fn connections_end_with_the_proxy() {
    let proxy = proxy_to(echo().await).await;
    let mut stream = connect(&proxy).await;
    stream.write_all(b"x").await.expect("writes");
    stream.read_exact(&mut [0; 1]).await.expect("answers");
    proxy.shutdown().await;
    assert_eq!(stream.read(&mut [0; 1]).await.expect("closed, not reset"), 0);
    assert!(TcpStream::connect(proxy.local_addr().socket).await.is_err());
}

#[tokio::test]
async fn datagrams_find_their_way_back_and_suffer_toxics() {
    let upstream = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    let address = upstream.local_addr().expect("bound");
    tokio::spawn(async move {
        let mut buffer = [0; 100];
        while let Ok((n, from)) = upstream.recv_from(&mut buffer).await {
            let _ = upstream.send_to(&buffer[..n], from).await;
        }
    });
    let proxy = start("udp://127.0.0.1:0", address).await;
    let mut clients = Vec::new();
    for name in [b"a", b"b"] {
        let client = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
        client.connect(proxy.local_addr().socket).await.expect("connects");
        client.send(name).await.expect("sends");
        clients.push((client, name));
    }
    let mut buffer = [0; 100];
    for (client, name) in &clients {
        let received = client.recv(&mut buffer).await.expect("an answer");
        assert_eq!(&buffer[..received], *name);
    }

    let (client, _) = &clients[0];
    let latency = Effect::Latency { delay_us: 150 * MS, jitter_us: 0 };
    let twice = Effect::Duplicate { ppm: 1_000_000 };
    proxy.set_toxics(vec![
        Toxic::always(0, Stream::Upstream, latency),
        Toxic::always(1, Stream::Downstream, twice),
    ]);
    let start = tokio::time::Instant::now();
    client.send(b"slow").await.expect("sends");
    for _ in 0..2 {
        assert_eq!(client.recv(&mut buffer).await.expect("an answer"), 4);
    }
    assert!(start.elapsed() >= Duration::from_millis(150), "{:?}", start.elapsed());

    proxy.set_toxics(vec![Toxic::always(3, Stream::Upstream, Effect::Loss { ppm: 0 })]);
    client.send(b"kept").await.expect("sends");
    client.recv(&mut buffer).await.expect("an answer");
    assert_eq!(proxy.disturbed(), 0, "the toxic left the datagram alone");

    proxy.set_toxics(vec![Toxic::always(2, Stream::Upstream, Effect::Loss { ppm: 1_000_000 })]);
    client.send(b"lost").await.expect("sends");
    let lost = tokio::time::timeout(Duration::from_millis(200), client.recv(&mut buffer)).await;
    assert!(lost.is_err(), "{lost:?}");
    assert!(proxy.disturbed() > 0);
}
