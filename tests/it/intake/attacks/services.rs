//! Integrations that are left out of the comparison with Alertmanager: it lacks them, or they need
//! a specific response body.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Routes half of the hostile alerts. Pushover has a fixed URL, so its requests always fail here.
/// It gets its own receiver, so that its retries do not delay the others.
pub(super) const ROUTES: &str = "{receiver: pushover, matchers: [n=1], continue: true}, {receiver: rest, matchers: ['n=~\".?[13579]\"']}";

pub(super) fn receivers(http: SocketAddr, mail: SocketAddr) -> String {
    let summary = "'{{ .CommonAnnotations.summary }}'";
    format!(
        "  - name: pushover
    pushover_configs: [{{user_key: u, token: t, message: {summary}, http_config: {{proxy_url: 'http://{http}'}}}}]
  - name: rest
    email_configs: [{{to: a@x, from: b@x, smarthost: '{mail}', require_tls: false, headers: {{Subject: {summary}}}}}]
    wechat_configs: [{{api_url: 'http://{http}/', api_secret: s, corp_id: c, message: {summary}}}]
    sns_configs: [{{api_url: 'http://{http}/', topic_arn: t, sigv4: {{region: r, access_key: a, secret_key: s}}}}]
    jira_configs: [{{api_url: 'http://{http}/', project: p, issue_type: t, fields: {{x: {summary}}}}}]
    hipchat_configs: [{{api_url: 'http://{http}/', auth_token: t, room_id: r, message: {summary}}}]
    exec_configs: [{{command: [wc]}}]
    webhook_configs:
      - {{preset: dingtalk, url: 'http://{http}/'}}
      - {{preset: feishu, url: 'http://{http}/'}}
      - {{preset: google_chat, url: 'http://{http}/'}}
      - {{preset: gotify, url: 'http://{http}/'}}
      - {{preset: matrix, url: 'http://{http}/!room:x'}}
      - {{preset: ntfy, url: 'http://{http}/topic'}}
      - {{preset: signal, url: 'http://{http}/', payload: {{number: '+1', recipients: ['+2']}}}}
      - {{preset: twilio, url: 'http://{http}/', form: {{To: '+1', From: '+2'}}}}
      - {{preset: wecom, url: 'http://{http}/'}}
"
    )
}

/// Accepts and discards every email until `tasks` is dropped.
pub(super) async fn mail_server(tasks: &mut JoinSet<()>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("a local address");
    tasks.spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            tokio::spawn(discard_mail(BufReader::new(connection)));
        }
    });
    address
}

async fn discard_mail(mut connection: BufReader<TcpStream>) -> io::Result<()> {
    connection.write_all(b"220 here\r\n").await?;
    let (mut line, mut is_data) = (Vec::new(), false);
    while connection.read_until(b'\n', &mut line).await? > 0 {
        let response = match (is_data, &line[..]) {
            (false, b"DATA\r\n") => "354 go on\r\n",
            (false, b"QUIT\r\n") => "221 bye\r\n",
            (false, _) | (true, b".\r\n") => "250 ok\r\n",
            (true, _) => "",
        };
        is_data = !response.starts_with('2');
        connection.write_all(response.as_bytes()).await?;
        line.clear();
    }
    Ok(())
}
