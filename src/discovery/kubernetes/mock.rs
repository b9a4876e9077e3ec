//! A mock Kubernetes API server with list, watch and fault injection. The integration tests include
//! this file too.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;

/// A fault to inject into an [`ApiServer`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Closes all connections once.
    Disconnect,
    /// Closes all connections and expires all earlier resource versions.
    Expire,
    /// Closes every connection until the outage is ended.
    Down,
    Up,
    /// Delays responses and events.
    Lag(Duration),
}

/// Listens on loopback until it is dropped.
pub(crate) struct ApiServer {
    pub(crate) address: SocketAddr,
    state: Arc<State>,
    task: AbortHandle,
}

struct State {
    data: Mutex<Data>,
    changed: watch::Sender<()>,
}

#[derive(Default)]
struct Data {
    /// Keyed by collection and `namespace/name`.
    objects: BTreeMap<(String, String), Value>,
    version: usize,
    /// Each event with its resource version and collection.
    events: Vec<(usize, String, Value)>,
    /// Watches from an older version get 410 Gone.
    oldest: usize,
    /// How many times all connections were closed.
    disconnects: usize,
    is_down: bool,
    lag: Duration,
    requests: Vec<String>,
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ApiServer {
    /// Starts a server, with TLS if `tls` is set.
    pub(crate) async fn start(tls: Option<Arc<rustls::ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("its address");
        let state = Arc::new(State { data: Mutex::default(), changed: watch::Sender::new(()) });
        let served = Arc::clone(&state);
        let task = tokio::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (state, tls) = (Arc::clone(&served), tls.clone());
                connections.spawn(async move {
                    let Some(tls) = tls else { return connection(stream, &state).await };
                    if let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await {
                        connection(stream, &state).await;
                    }
                });
            }
        });
        Self { address, state, task: task.abort_handle() }
    }

    /// Creates or updates an object.
    pub(crate) fn set(&self, collection: &str, mut object: Value) {
        let mut data = self.state.data();
        data.version += 1;
        object["metadata"]["resourceVersion"] = json!(data.version.to_string());
        let key = (collection.to_owned(), key(&object));
        let kind =
            if data.objects.insert(key, object.clone()).is_some() { "MODIFIED" } else { "ADDED" };
        data.record_event(collection, kind, object);
        drop(data);
        self.state.changed.send_replace(());
    }

    pub(crate) fn delete(&self, collection: &str, key: &str) {
        let mut data = self.state.data();
        data.version += 1;
        let object =
            data.objects.remove(&(collection.to_owned(), key.to_owned())).expect("the object");
        data.record_event(collection, "DELETED", object);
        drop(data);
        self.state.changed.send_replace(());
    }

    pub(crate) fn inject(&self, fault: Fault) {
        let mut data = self.state.data();
        match fault {
            Fault::Disconnect => data.disconnects += 1,
            Fault::Expire => {
                data.version += 1;
                (data.oldest, data.disconnects) = (data.version, data.disconnects + 1);
            }
            Fault::Down => (data.is_down, data.disconnects) = (true, data.disconnects + 1),
            Fault::Up => data.is_down = false,
            Fault::Lag(lag) => data.lag = lag,
        }
        drop(data);
        self.state.changed.send_replace(());
    }

    /// The request line and headers of every request so far.
    pub(crate) fn requests(&self) -> Vec<String> {
        self.state.data().requests.clone()
    }
}

fn key(object: &Value) -> String {
    let part = |name: &str| object["metadata"][name].as_str().unwrap_or_default();
    format!("{}/{}", part("namespace"), part("name")).trim_start_matches('/').to_owned()
}

impl State {
    fn data(&self) -> MutexGuard<'_, Data> {
        self.data.lock().expect("no poison")
    }
}

impl Data {
    fn record_event(&mut self, collection: &str, kind: &str, mut object: Value) {
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.events.push((
            self.version,
            collection.to_owned(),
            json!({ "type": kind, "object": object }),
        ));
    }
}

/// A parsed list or watch request.
struct MockRequest {
    collection: String,
    namespace: Option<String>,
    parameters: BTreeMap<String, String>,
}

impl MockRequest {
    fn read(head: &str) -> Self {
        let target = head.split(' ').nth(1).expect("a target");
        let url = url::Url::parse(&format!("http://server{target}")).expect("a URL");
        let parts: Vec<&str> = url.path().split('/').collect();
        let namespaces = parts.iter().position(|part| *part == "namespaces");
        let namespace = namespaces.and_then(|at| parts.get(at + 1)).map(|name| (*name).to_owned());
        let collection = parts.last().expect("a collection").to_string();
        Self { collection, namespace, parameters: url.query_pairs().into_owned().collect() }
    }

    fn matches_object(&self, collection: &str, object: &Value) -> bool {
        let namespace = self.namespace.as_deref();
        collection == self.collection
            && namespace.is_none_or(|namespace| object["metadata"]["namespace"] == namespace)
    }

    fn number(&self, name: &str) -> Option<usize> {
        self.parameters.get(name)?.parse().ok()
    }
}

/// Serves one connection until either side closes it.
async fn connection(stream: impl AsyncRead + AsyncWrite + Unpin, state: &State) {
    let mut stream = BufReader::new(stream);
    let disconnects = state.data().disconnects;
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if !matches!(stream.read_line(&mut head).await, Ok(1..)) {
                return;
            }
        }

        let lag = {
            let mut data = state.data();
            data.requests.push(head.clone());
            if data.is_down || data.disconnects > disconnects {
                return;
            }
            data.lag
        };
        tokio::time::sleep(lag).await;

        let request = MockRequest::read(&head);
        if request.parameters.contains_key("watch") {
            watch(&mut stream, state, &request, disconnects).await;
            return;
        }

        let list = list(&state.data(), &request).to_string();
        let response = format!(
            "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{list}",
            list.len()
        );
        if stream.write_all(response.as_bytes()).await.is_err() || stream.flush().await.is_err() {
            return;
        }
    }
}

/// Builds a list response, with two objects per page if the client sets `limit`.
fn list(data: &Data, request: &MockRequest) -> Value {
    let objects = data
        .objects
        .iter()
        .filter(|((collection, _), object)| request.matches_object(collection, object));
    let objects: Vec<&Value> = objects.map(|(_, object)| object).collect();
    let begin = request.number("continue").unwrap_or(0);
    let end = if request.parameters.contains_key("limit") { begin + 2 } else { objects.len() };
    let next = if end < objects.len() { end.to_string() } else { String::new() };
    let page = &objects[begin.min(objects.len())..end.min(objects.len())];
    let metadata = json!({ "resourceVersion": data.version.to_string(), "continue": next });
    // Some Kubernetes versions return null for an empty list.
    json!({ "kind": "List", "metadata": metadata, "items": if page.is_empty() { Value::Null } else { json!(page) } })
}

/// Streams events until the connection closes.
async fn watch(
    stream: &mut (impl AsyncWrite + Unpin),
    state: &State,
    request: &MockRequest,
    disconnects: usize,
) {
    let mut changed = state.changed.subscribe();
    let mut version = request.number("resourceVersion").unwrap_or(0);
    let mut text = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n".to_owned();
    loop {
        let lag = {
            let data = state.data();
            if data.is_down || data.disconnects > disconnects {
                return;
            }

            if version < data.oldest {
                let status =
                    json!({ "kind": "Status", "code": 410, "message": "too old resource version" });
                text += &chunks(&json!({ "type": "ERROR", "object": status }));
            }
            let new = data.events.iter().filter(|(at, collection, event)| {
                *at > version && request.matches_object(collection, &event["object"])
            });
            new.for_each(|(_, _, event)| text += &chunks(event));
            version = data.version;
            let bookmark = json!({ "metadata": { "resourceVersion": version.to_string() } });
            text += &chunks(&json!({ "type": "BOOKMARK", "object": bookmark }));
            data.lag
        };

        tokio::time::sleep(lag).await;
        if stream.write_all(text.as_bytes()).await.is_err() || stream.flush().await.is_err() {
            return;
        }
        text.clear();

        if changed.changed().await.is_err() {
            return;
        }
    }
}

/// Encodes an event as two HTTP chunks.
fn chunks(event: &Value) -> String {
    let line = format!("{event}\n");
    let (begin, end) = line.split_at(line.len() / 2);
    format!("{:x}\r\n{begin}\r\n{:x}\r\n{end}\r\n", begin.len(), end.len())
}
