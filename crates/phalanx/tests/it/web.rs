//! An HTTP server with canned responses.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

pub(crate) struct HttpResponse {
    pub(crate) status: &'static str,
    pub(crate) headers: String,
    pub(crate) text: String,
}

impl HttpResponse {
    /// Creates a response with status 200.
    pub(crate) fn good(text: impl Into<String>) -> HttpResponse {
        HttpResponse { status: "200 OK", headers: String::new(), text: text.into() }
    }
}

/// Starts a server and returns its URL. It runs as long as the test program.
pub(crate) fn serve(response: impl Fn(&str) -> HttpResponse + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let response = Arc::new(response);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let response = Arc::clone(&response);
            std::thread::spawn(move || speak(&stream, &*response));
        }
    });
    url
}

fn speak(stream: &TcpStream, response: &(impl Fn(&str) -> HttpResponse + ?Sized)) {
    let mut reader = BufReader::new(stream);
    let (mut length, mut line) = (0, String::new());
    while reader.read_line(&mut line).is_ok_and(|read| read > 2) {
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().expect("a length");
        }
        line.clear();
    }
    let mut body = vec![0; length];
    if reader.read_exact(&mut body).is_err() {
        return;
    }
    let HttpResponse { status, headers, text } = response(&String::from_utf8_lossy(&body));
    let length = text.len();
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n{headers}\r\n");
    let mut stream = stream;
    // The client may have closed the connection.
    let _ = stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(text.as_bytes()));
}
