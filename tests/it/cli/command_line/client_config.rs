//! Every command connects with the same settings, from flags or the environment.

use std::collections::BTreeSet;
use std::process::Output;

use tokio::process::Command;

use crate::backup::protection::mock_prometheus;
use crate::harness::{
    Authority, LOOPBACK, Sink, Tocsin, TocsinBuilder, binary, eventually, in_own_network,
};

/// A server, with `client.yml` in its directory, which is also the commands' home.
struct Server {
    tocsin: Tocsin,
    url: String,
    _receiver: Sink,
}

impl Server {
    async fn start(scheme: &str, files: &[(&str, &str)]) -> Self {
        let receiver = Sink::start().await;
        let builder = TocsinBuilder::new(&format!(
            "route: {{receiver: a, group_wait: 0s}}\n\
             receivers: [{{name: a, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
            receiver.address()
        ));
        let builder = files.iter().fold(builder, |builder, (name, text)| builder.file(name, text));
        let mut tocsin = builder.flag("--web.config.file=web.yml").build();
        tocsin.spawn();
        tocsin.wait_for_log(&["Server is ready to receive alerts."]).await;
        let url = format!("{scheme}://127.0.0.1:{}", tocsin.port());
        Self { tocsin, url, _receiver: receiver }
    }

    async fn with_password() -> Self {
        let hash = bcrypt::hash("some-secret", 4).expect("a hash");
        let web = format!("basic_auth_users: {{me: '{hash}'}}");
        let files = [
            ("web.yml", web.as_str()),
            ("client.yml", "basic_auth: {username: me, password_file: password}"),
            ("password", "some-secret\n"),
            ("wrong.yml", "basic_auth: {username: me, password: wrong}"),
        ];
        Self::start("http", &files).await
    }

    async fn run(&self, line: &str, environment: &[(&str, &str)]) -> Output {
        self.run_as("tocsin", line, environment).await
    }

    async fn run_as(&self, program: &str, line: &str, environment: &[(&str, &str)]) -> Output {
        let mut command = Command::new(binary());
        command
            .arg0(program)
            .args(line.split(' '))
            .current_dir(self.tocsin.directory())
            .kill_on_drop(true);
        command.env_clear().env("HOME", self.tocsin.directory()).envs(environment.iter().copied());
        command.output().await.expect("the binary")
    }

    fn set_amtools_file(&self, text: &str) {
        std::fs::create_dir_all(self.tocsin.directory().join(".config/amtool"))
            .expect("a directory");
        self.tocsin.set_file(".config/amtool/config.yml", text);
    }

    async fn assert_every_command_works(&self) {
        let environment =
            [("TOCSIN_URL", self.url.as_str()), ("TOCSIN_HTTP_CONFIG_FILE", "client.yml")];
        let mut untested = connecting_commands(&tocsin::command(), "");
        let mut check = async |command: &str, arguments: &str, code: i32| {
            let line = format!("{command} {arguments}");
            let output = self.run(line.trim(), &environment).await;
            assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
            assert!(untested.remove(command), "{command} has no --http.config.file");
            String::from_utf8(output.stdout).expect("UTF-8")
        };
        check("alert add", "Disk", 0).await;
        for line in ["explain Disk", "history show 1"] {
            eventually(line, || async {
                self.run(line, &environment).await.status.success().then_some(())
            })
            .await;
        }
        let id = check("silence add", "Other -a me -c why", 0).await;
        self.tocsin.set_file("silences.json", &check("silence query", "-o json", 0).await);
        for (command, arguments, code) in [
            ("silence import", "silences.json", 0),
            ("alert query", "", 0),
            ("config show", "", 0),
            ("config routes show", "", 0),
            ("config routes test", "a=b", 0),
            ("cluster show", "", 0),
            ("queues", "", 0),
            ("rejected", "", 0),
            ("rejected retry", "", 0),
            ("explain", "Disk", 0),
            ("history", "", 0),
            ("history show", "1", 0),
            ("history export", "copy.db", 0),
            ("report", "", 0),
            ("ack", "Disk -a me", 0),
            ("unack", "Disk", 0),
            // The server's verdict is "unknown", because it is not a shadow. An error would be 2.
            ("compare", "", 3),
            ("alert expire", "Disk", 0),
        ] {
            check(command, arguments, code).await;
        }
        // The audit reads this server as an Alertmanager, and takes its settings only from flags.
        let rules = r#"{"data": {"groups": [{"name": "a", "interval": 60, "rules": [
            {"type": "alerting", "name": "Disk", "labels": {}, "health": "ok", "state": "inactive"}
        ]}]}}"#;
        let prometheus = mock_prometheus(self.tocsin.address(), rules.to_owned()).await;
        let (from, to) = (prometheus.address(), &self.url);
        let urls = format!("--prometheus.url=http://{from} --alertmanager.url={to}");
        check("audit", &format!("{urls} --http.config.file=client.yml"), 0).await;
        // No rule engine has pushed.
        assert!(check("check", "", 1).await.starts_with("NOT PROTECTED"));
        check("alert-on-failure", "Job -- true", 0).await;
        let id = check("silence update", &format!("-q -d 2h {}", id.trim()), 0).await;
        check("silence expire", id.trim(), 0).await;
        assert_eq!(untested, BTreeSet::new());

        for line in ["queues", "alert"] {
            let anonymous = self.run(line, &environment[..1]).await;
            assert_eq!(anonymous.status.code(), Some(1), "{anonymous:?}");
        }
    }
}

/// The commands below `parent` that have a flag for the server's URL.
fn connecting_commands(parent: &clap::Command, prefix: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for command in parent.get_subcommands() {
        let name = format!("{prefix}{}", command.get_name());
        names.extend(connecting_commands(command, &format!("{name} ")));
        let mut flags = command.get_arguments().filter_map(clap::Arg::get_long);
        if flags.any(|flag| ["tocsin.url", "alertmanager.url"].contains(&flag)) {
            names.insert(name);
        }
    }
    names
}

#[tokio::test]
#[ignore = "slow"]
async fn every_command_works_with_a_client_certificate() {
    let (servers, clients) = (Authority::new("servers"), Authority::new("clients"));
    let (server, client) = (servers.issue(LOOPBACK), clients.issue(LOOPBACK));
    let files = [
        (
            "web.yml",
            "tls_server_config: {cert_file: server.pem, key_file: server.key, \
             client_auth_type: RequireAndVerifyClientCert, client_ca_file: clients.pem}",
        ),
        ("client.yml", "tls_config: {ca_file: servers.pem, cert_file: me.pem, key_file: me.key}"),
        ("server.pem", server.cert.as_str()),
        ("server.key", server.key.as_str()),
        ("me.pem", client.cert.as_str()),
        ("me.key", client.key.as_str()),
        ("servers.pem", servers.pem.as_str()),
        ("clients.pem", clients.pem.as_str()),
    ];
    Server::start("https", &files).await.assert_every_command_works().await;
}

#[tokio::test]
async fn every_command_works_with_a_password_file() {
    Server::with_password().await.assert_every_command_works().await;
}

#[tokio::test]
async fn flags_override_the_environment_which_overrides_amtools_file() {
    let server = Server::with_password().await;
    let url = server.url.as_str();
    for (in_file, in_environment, flag, code) in [
        ("client.yml", "", "", 0),
        ("client.yml", "wrong.yml", "", 1),
        ("wrong.yml", "client.yml", "", 0),
        ("wrong.yml", "wrong.yml", " --http.config.file client.yml", 0),
        ("client.yml", "client.yml", " --http.config.file=", 1),
    ] {
        server.set_amtools_file(&format!(
            "alertmanager.url: {url}/wrong\nhttp.config.file: {in_file}"
        ));
        let environment = [("TOCSIN_URL", url), ("TOCSIN_HTTP_CONFIG_FILE", in_environment)];
        let output = server.run_as("amtool", &format!("alert query{flag}"), &environment).await;
        let case = format!("{flag}, {in_file}, {in_environment}: {output:?}");
        assert_eq!(output.status.code(), Some(code), "{case}");
        assert_eq!(String::from_utf8_lossy(&output.stderr).contains("401"), code == 1, "{case}");
    }

    let with_login = url.replace("//", "//me:some-secret@");
    for command in ["rejected retry", "alert query"] {
        for flag in ["tocsin.url", "alertmanager.url"] {
            let line = format!("{command} --{flag}={with_login}");
            let output = server.run(&line, &[("TOCSIN_URL", "not a URL")]).await;
            assert!(output.status.success(), "{line}: {output:?}");
        }
    }
}

#[tokio::test]
async fn credentials_go_only_to_the_server_that_they_were_configured_for() {
    let (server, other) = (Server::with_password().await, Sink::start().await);
    let (url, other_url) = (server.url.as_str(), format!("http://{}", other.address()));
    server.set_amtools_file(&format!("alertmanager.url: {url}\nhttp.config.file: client.yml"));
    let with_login = [("TOCSIN_URL", url), ("TOCSIN_HTTP_CONFIG_FILE", "client.yml")];
    let redirected = [("TOCSIN_URL", other_url.as_str())];

    for (program, line, environment) in [
        ("tocsin", format!("queues --tocsin.url={other_url}"), &[][..]),
        ("tocsin", format!("queues --tocsin.url {other_url}"), &with_login[..]),
        ("tocsin", format!("alert --alertmanager.url={other_url}"), &with_login[..]),
        ("amtool", format!("--alertmanager.url {other_url} alert"), &[][..]),
        ("amtool", "alert".to_owned(), &redirected[..]),
    ] {
        let before = other.received().len();
        server.run_as(program, &line, environment).await;
        let requests = other.received().split_off(before);
        let has_login = requests.iter().any(|it| it.headers.contains_key("authorization"));
        assert!(!requests.is_empty() && !has_login, "{program} {line}: {requests:?}");
    }

    let same_server = format!("queues --tocsin.url={url}/");
    assert!(server.run(&same_server, &with_login).await.status.success());
}

#[tokio::test]
#[ignore = "needs root"]
async fn alert_and_silence_default_to_the_local_sidecar() {
    in_own_network(module_path!(), "alert_and_silence_default_to_the_local_sidecar", async {
        let tocsin = TocsinBuilder::new("route: {receiver: a}\nreceivers: [{name: a}]")
            .flag("--web.listen-address=127.0.0.1:9095")
            .start()
            .await;
        let home = tocsin.directory();
        let run = async |program: &str, line: &str| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
            command.arg0(program).args(line.split(' ')).env_clear().env("HOME", home);
            let output = command.output().await.expect("the binary");
            String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8")
        };
        run("tocsin", "alert add Disk").await;
        assert_eq!(tocsin.firing("alertname").await, ["Disk"]);
        run("tocsin", "silence add Disk -a me -c planned").await;
        assert!(run("tocsin", "silence").await.contains("planned"));
        assert!(run("/bin/amtool", "silence").await.contains("required flag"));

        std::fs::create_dir_all(home.join(".config/amtool")).expect("a directory");
        tocsin.set_file(".config/amtool/config.yml", "alertmanager.url: http://127.0.0.1:9093");
        assert!(run("tocsin", "silence").await.contains("planned"));
        assert!(run("/bin/amtool", "silence").await.contains("127.0.0.1:9093"));
    })
    .await;
}
