//! Arbitrary responses from an SMTP server: the session ends, and its error contains no secret.

#![no_main]

use std::io::Cursor;

use libfuzzer_sys::fuzz_target;
use tocsin::config::{Secret, TlsConfig};
use tocsin::net::{Credentials, Envelope, SmtpServer, deliver_over};

fuzz_target!(|input: (u8, &[u8])| {
    let (flags, responses) = input;
    let server = SmtpServer {
        host: "localhost".to_owned(),
        port: "25".to_owned(),
        hello: String::new(),
        implicit_tls: flags & 1 != 0,
        require_tls: flags & 2 != 0,
        tls: TlsConfig { insecure_skip_verify: true, ..TlsConfig::default() },
    };
    let credentials = Credentials {
        username: "me".to_owned(),
        password: (flags & 4 != 0).then(|| Secret::new("hunter2hunter2")),
        secret: (flags & 8 != 0).then(|| Secret::new("tanstaaftanstaaf")),
        identity: String::new(),
        token: (flags & 16 != 0).then(|| Secret::new("tanstaaf-token")),
    };
    let to = ["a@example.org".to_owned()];
    let envelope = Envelope { from: "us@example.org", to: &to, message: b"x\r\n" };
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    let connection = tokio::io::join(Cursor::new(responses.to_vec()), tokio::io::sink());
    let result = runtime.block_on(deliver_over(connection, &server, Some(&credentials), envelope));
    if let Err(error) = result {
        let text = error.to_string();
        let server_text = String::from_utf8_lossy(responses);
        assert!(!text.contains("hunter2hunter2") || server_text.contains("hunter2hunter2"));
        assert!(!text.contains("tanstaaf") || server_text.contains("tanstaaf"));
    }
});
