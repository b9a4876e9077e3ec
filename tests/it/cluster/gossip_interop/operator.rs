//! A rolling update of three pods from Alertmanager to tocsin and back, with the arguments, paths
//! and user of the Prometheus operator.

use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};

use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::harness::{
    Api, Release, Sink, ago, eventually, in_own_network, plain_client, shell, spawn_logged,
};

/// The container's arguments for an Alertmanager resource `main` with three replicas. It sets
/// `clusterGossipInterval` and `clusterPeerTimeout`, which shortens the test.
const ARGUMENTS: [&str; 15] = [
    "--config.file=/etc/alertmanager/config_out/alertmanager.env.yaml",
    "--storage.path=/alertmanager",
    "--data.retention=120h",
    "--cluster.listen-address=[$(POD_IP)]:9094",
    "--web.listen-address=:9093",
    "--web.route-prefix=/",
    "--cluster.gossip-interval=50ms",
    "--cluster.peer-timeout=2s",
    "--cluster.label=monitoring/main",
    "--cluster.peer-name=$(POD_NAME)",
    "--cluster.peer=alertmanager-main-0.alertmanager-operated:9094",
    "--cluster.peer=alertmanager-main-1.alertmanager-operated:9094",
    "--cluster.peer=alertmanager-main-2.alertmanager-operated:9094",
    "--cluster.reconnect-timeout=5m",
    "--web.config.file=/etc/alertmanager/web_config/web-config.yaml",
];

const CONFIG: &str = "\
route: {receiver: pager, group_by: [alertname], group_wait: 0s}
receivers: [{name: pager, webhook_configs: [{url: 'http://10.244.0.1:8080/'}]}]
";

/// Mounts the program `$0` and the host's libraries into the current directory, and makes that the
/// root. Debian's Alertmanager reads its templates from `$1`.
const CONTAINER: &str = r#"
    mount --bind "$0" bin/alertmanager
    mount --rbind /usr/lib usr/lib
    [ ! -d /usr/lib64 ] || mount --rbind /usr/lib64 usr/lib64
    mount --bind "$1" usr/share/prometheus
    mount --bind /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/ca-certificates.crt
    mount --rbind /dev dev
    mount --rbind /proc proc
    shift
    exec chroot --userspec=1000:2000 . /bin/alertmanager "$@"
"#;

struct Pod {
    index: usize,
    root: TempDir,
    api: Api,
    container: Option<Child>,
}

fn pod_ip(index: usize) -> String {
    format!("10.244.0.{}", 10 + index)
}

fn alertmanager() -> PathBuf {
    Release::Newest.server()
}

impl Pod {
    /// Creates the pod's network and files.
    async fn new(index: usize) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let hosts = (0..3).map(|peer| {
            format!("{} alertmanager-main-{peer}.alertmanager-operated\n", pod_ip(peer))
        });
        for (name, text) in [
            ("etc/alertmanager/config_out/alertmanager.env.yaml", CONFIG),
            // The operator leaves this file empty unless TLS is configured.
            ("etc/alertmanager/web_config/web-config.yaml", ""),
            ("etc/hosts", &Vec::from_iter(hosts).concat()),
            ("etc/ssl/certs/ca-certificates.crt", ""),
            ("bin/alertmanager", ""),
        ] {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
            std::fs::write(path, text).expect("a file");
        }
        for name in ["lib", "lib64"] {
            symlink(Path::new("usr").join(name), root.path().join(name)).expect("a link");
        }
        let (ip, path) = (pod_ip(index), root.path().display());
        shell(&format!(
            "cd {path}
             mkdir -p dev proc alertmanager usr/lib usr/lib64 usr/share/prometheus
             chmod -R a+rX .
             chgrp 2000 alertmanager
             chmod 2775 alertmanager
             ip netns add pod{index}
             ip link add name pod{index} type veth peer name eth0 netns pod{index}
             ip link set pod{index} master pods up
             ip -n pod{index} address add {ip}/24 dev eth0
             ip -n pod{index} link set eth0 up
             ip -n pod{index} link set lo up"
        ))
        .await;
        let api = Api::with_client(
            plain_client().build().expect("a client"),
            format!("http://{ip}:9093"),
        );
        Self { index, root, api, container: None }
    }

    /// Stops the running container, if any, and starts `program` on the same volume.
    async fn run(&mut self, program: &Path) {
        if let Some(mut old) = self.container.take() {
            shell(&format!("kill {}", old.id().expect("a running container"))).await;
            assert!(old.wait().await.expect("a status").success(), "{}", self.log());
            let silences = self.root.path().join("alertmanager/silences").metadata();
            assert_eq!(silences.expect("a state file").uid(), 1000);
        }
        let arguments = ARGUMENTS.iter().map(|argument| {
            argument
                .replace("$(POD_IP)", &pod_ip(self.index))
                .replace("$(POD_NAME)", &format!("alertmanager-main-{}", self.index))
        });
        let templates = alertmanager().ancestors().nth(2).expect("usr").join("share/prometheus");
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &format!("pod{}", self.index), "sh", "-ec", CONTAINER]);
        command.arg(program).arg(templates).args(arguments);
        self.container = Some(spawn_logged(&mut command, self.root.path()));
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.root.path().join("log")).expect("the log")
    }

    /// Waits until it has settled in a cluster of three and has `silences` active silences.
    async fn wait_until_ready(&self, silences: usize) {
        let is_ready = async |api: &Api| {
            let status: Value = serde_json::from_str(&api.get("/api/v2/status").await?).ok()?;
            let known = api.get("/api/v2/silences").await?.matches(r#""active""#).count();
            let peers = status["cluster"]["peers"].as_array()?.len();
            (status["cluster"]["status"] == "ready" && peers == 3 && known == silences)
                .then_some(())
        };
        let id = self.container.as_ref().and_then(Child::id).expect("a container");
        eventually(&format!("pod {} is ready", self.index), || async {
            let state = std::fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
            assert!(!state.contains(") Z "), "the container has exited: {}", self.log());
            is_ready(&self.api).await
        })
        .await;
    }

    async fn push(&self, names: &[String]) {
        let alert =
            |name| json!({ "labels": { "alertname": name }, "endsAt": "2100-01-01T00:00:00Z" });
        assert_eq!(self.api.push(&names.iter().map(alert).collect()).await, Ok(200));
    }

    async fn silence(&self, name: &str) {
        let silence = json!({
            "matchers": [{ "name": "alertname", "value": name, "isRegex": false }],
            "startsAt": ago(0), "endsAt": "2100-01-01T00:00:00Z", "createdBy": "ops", "comment": "update",
        });
        let response =
            self.api.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
        assert_eq!(response.expect("a response").status(), 200);
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_rolling_update_and_back_keeps_silences_and_repeats_nothing() {
    let name = "a_rolling_update_and_back_keeps_silences_and_repeats_nothing";
    in_own_network(module_path!(), name, rolling_update()).await;
}

async fn rolling_update() {
    shell(
        "mount -t tmpfs none /run
         ip link add name pods type bridge
         ip address add 10.244.0.1/24 dev pods
         ip link set pods up",
    )
    .await;
    let pager = Sink::start_at(([10, 244, 0, 1], 8080).into()).await;
    let mut pods = [Pod::new(0).await, Pod::new(1).await, Pod::new(2).await];
    for pod in &mut pods {
        pod.run(&alertmanager()).await;
    }

    // A StatefulSet replaces its pods from the last to the first. The first and the final step
    // replace none.
    let programs = [PathBuf::from(env!("CARGO_BIN_EXE_tocsin")), alertmanager()];
    let updates = programs.iter().flat_map(|program| [2, 1, 0].map(|index| (index, Some(program))));
    let steps = [(0, None)].into_iter().chain(updates).chain([(2, None)]);
    let (mut paged, mut silenced) = (Vec::new(), Vec::new());
    for (step, (index, program)) in steps.enumerate() {
        if let Some(program) = program {
            pods[index].run(program).await;
        }
        for pod in &pods {
            pod.wait_until_ready(silenced.len()).await;
        }
        // Prometheus resends all alerts to all pods. The new one goes only to the replaced pod, and
        // its notification shows that this pod has had its turn.
        if step > 0 {
            for pod in &pods {
                pod.push(&[&paged[..], &silenced].concat()).await;
            }
        }
        let (page, silence) = (format!("Paged{step}"), format!("Silenced{step}"));
        pods[index].push(std::slice::from_ref(&page)).await;
        pager.wait_for_body(|body| body["groupLabels"]["alertname"] == page).await;
        pods[index].silence(&silence).await;
        paged.push(page);
        silenced.push(silence);
        for pod in &pods {
            pod.wait_until_ready(silenced.len()).await;
        }
    }
    let notified =
        pager.bodies().into_iter().map(|mut body| body["groupLabels"]["alertname"].take());
    assert_eq!(Vec::from_iter(notified), paged);
}
