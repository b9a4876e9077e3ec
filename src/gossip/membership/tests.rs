//! Tests of a single node. Whole clusters are simulated in `tests/it/cluster/gossip_simulation.rs`.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::claim::State;
use super::detector::MAX_RELAYS;
use super::outbox::MAX_QUEUED_PAYLOADS;
use super::roster::SuspicionTimeout;
use super::*;
use crate::gossip::wire::{
    Accusation, Ack, Alive, IndirectPing, Message, NodeState, Ping, VERSIONS, decode_packet,
    encode_packets, kind,
};

const MILLI: Duration = Duration::from_millis(1);

fn addr(port: u16) -> SocketAddr {
    SocketAddr::new([127, 0, 0, 1].into(), port)
}

fn node(name: &str, port: u16) -> Membership {
    Membership::new(
        Config::default(),
        name,
        addr(port),
        fastrand::Rng::with_seed(7),
        Duration::ZERO,
    )
}

fn alive(name: &str, port: u16, incarnation: u32) -> Alive {
    Alive {
        addr: vec![127, 0, 0, 1],
        incarnation,
        meta: None,
        node: name.into(),
        port,
        versions: VERSIONS.to_vec(),
    }
}

fn accusation(from: &str, node: &str, incarnation: u32) -> Accusation {
    Accusation { from: from.into(), incarnation, node: node.into() }
}

/// Delivers `message` to `ours` in a packet from `addr(2)`.
fn receive(ours: &mut Membership, now: Duration, message: Message) {
    let packet = encode_packets(&[message.encode()], true, "").remove(0);
    ours.handle_packet(now, addr(2), &packet);
}

/// Takes all outputs: the decoded packets with their recipients, and everything else.
fn drain(ours: &mut Membership) -> (Vec<(SocketAddr, Vec<Message>)>, Vec<Output>) {
    let mut packets = Vec::new();
    let mut others = Vec::new();
    while let Some(output) = ours.poll() {
        match output {
            Output::Packet { to, packet } => {
                packets.push((to, decode_packet(&packet, "").unwrap().messages))
            }
            other => others.push(other),
        }
    }
    (packets, others)
}

/// Runs the timers until `end`, and returns each message sent with its time and recipient.
fn run(ours: &mut Membership, end: Duration) -> Vec<(Duration, SocketAddr, Message)> {
    let mut sent = Vec::new();
    while let Some(now) = ours.next_timeout().filter(|now| *now <= end) {
        ours.handle_timeout(now);
        for (to, messages) in drain(ours).0 {
            sent.extend(messages.into_iter().map(|message| (now, to, message)));
        }
    }
    sent
}

fn state_of(ours: &Membership, name: &str) -> Option<(State, u32)> {
    ours.node(name).map(|node| (node.state, node.incarnation))
}

#[test]
fn a_silent_node_is_pinged_directly_then_through_others_then_over_tcp_and_suspected() {
    let mut ours = node("ours", 1);
    for (name, port) in [("target", 2), ("relay", 3)] {
        receive(&mut ours, Duration::ZERO, Message::Alive(alive(name, port, 1)));
    }
    drain(&mut ours);
    let mut first_ping = None;
    let mut timeline = Vec::new();
    let mut dead = None;
    while dead.is_none() {
        let now = ours.next_timeout().expect("a timer");
        ours.handle_timeout(now);
        let (packets, others) = drain(&mut ours);
        for (to, messages) in packets {
            for message in messages {
                match message {
                    // The relay responds to its own probes.
                    Message::Ping(ping) if ping.node == "relay" => {
                        receive(&mut ours, now, Message::Ack(Ack { payload: None, seq: ping.seq }));
                    }
                    Message::Ping(ping) if first_ping.is_none() => {
                        assert_eq!(
                            (to, ping.source_node.as_str(), ping.source_port),
                            (addr(2), "ours", 1)
                        );
                        first_ping = Some((now, ping.seq));
                    }
                    Message::IndirectPing(ping) => {
                        assert_eq!(
                            (to, &*ping.node, ping.port, ping.nack),
                            (addr(3), "target", 2, true)
                        );
                        if first_ping.is_some_and(|(_, seq)| seq == ping.seq) {
                            timeline.push(("indirect", now));
                        }
                        receive(&mut ours, now + 500 * MILLI - MILLI, Message::Nack(ping.seq));
                    }
                    _ => {}
                }
            }
        }
        for output in others {
            match output {
                Output::TcpPing { to, ping, timeout }
                    if first_ping.is_some_and(|(_, seq)| seq == ping.seq) =>
                {
                    assert_eq!((to, timeout), (addr(2), 500 * MILLI));
                    timeline.push(("tcp", now));
                }
                Output::Event(Event::Suspected { name, from }) => {
                    assert_eq!((&*name, from.as_str()), ("target", "ours"));
                    timeline.push(("suspect", now));
                }
                Output::Event(Event::Left { gracefully: false, .. }) => dead = Some(now),
                _ => {}
            }
        }
    }
    let start = first_ping.expect("a ping").0;
    let after: Vec<(&str, u128)> =
        timeline.into_iter().map(|(what, at)| (what, (at - start).as_millis())).collect();
    assert_eq!(after, [("indirect", 500), ("tcp", 500), ("suspect", 1000)]);
    assert_eq!((dead.expect("a death") - start).as_millis(), 5000);
    // The relay's nack shows that our own network works.
    assert_eq!(ours.health_score(), 0);
}

#[test]
fn a_timely_ack_reports_the_round_trip_time() {
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("target", 2, 1)));
    let (now, seq) = loop {
        let now = ours.next_timeout().expect("a timer");
        ours.handle_timeout(now);
        let pings = drain(&mut ours).0.into_iter().flat_map(|(_, messages)| messages);
        let seq = pings.into_iter().find_map(|message| match message {
            Message::Ping(ping) => Some(ping.seq),
            _ => None,
        });
        if let Some(seq) = seq {
            break (now, seq);
        }
    };
    receive(&mut ours, now + 3 * MILLI, Message::Ack(Ack { payload: None, seq }));
    assert_eq!(
        drain(&mut ours).1,
        [Output::Event(Event::Acked { name: "target".into(), after: 3 * MILLI })]
    );
}

#[test]
fn a_suspect_is_pinged_with_the_suspicion_so_that_it_can_refute() {
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("target", 2, 1)));
    receive(&mut ours, Duration::ZERO, Message::Suspect(accusation("other", "target", 1)));
    let sent = run(&mut ours, Duration::from_secs(2));
    let (at, ..) =
        sent.iter().find(|(_, _, message)| matches!(message, Message::Ping(_))).expect("a ping");
    let together: Vec<&Message> =
        sent.iter().filter(|(now, ..)| now == at).map(|(.., message)| message).collect();
    assert!(together.contains(&&Message::Suspect(accusation("ours", "target", 1))), "{together:?}");
}

#[test]
fn acks_go_to_the_return_address_and_pings_for_other_names_are_ignored() {
    let mut ours = node("ours", 1);
    let mut ping =
        Ping { node: "ours".into(), seq: 9, source_addr: vec![10, 0, 0, 1], ..Default::default() };
    ping.source_port = 77;
    receive(&mut ours, Duration::ZERO, Message::Ping(ping.clone()));
    let ack_recipients = |ours: &mut Membership| -> Vec<SocketAddr> {
        let packets = drain(ours).0.into_iter();
        packets
            .filter(|(_, messages)| matches!(messages[0], Message::Ack(_)))
            .map(|(to, _)| to)
            .collect()
    };
    assert_eq!(ack_recipients(&mut ours), [SocketAddr::new([10, 0, 0, 1].into(), 77)]);
    ping.source_port = 0;
    receive(&mut ours, Duration::ZERO, Message::Ping(ping.clone()));
    assert_eq!(ack_recipients(&mut ours), [addr(2)]);
    ping.node = "another".into();
    receive(&mut ours, Duration::ZERO, Message::Ping(ping));
    assert_eq!(ack_recipients(&mut ours), []);
}

#[test]
fn relayed_pings_get_a_new_sequence_number_and_a_nack_on_timeout() {
    let mut ours = node("ours", 1);
    drain(&mut ours);
    let request = IndirectPing {
        nack: true,
        node: "target".into(),
        port: 5,
        seq: 700,
        target: vec![127, 0, 0, 1],
        ..Default::default()
    };
    let relayed = |ours: &mut Membership| {
        receive(ours, Duration::ZERO, Message::IndirectPing(request.clone()));
        match &drain(ours).0[0] {
            (to, messages) if *to == addr(5) => match &messages[0] {
                Message::Ping(ping) => ping.seq,
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    };
    let seq = relayed(&mut ours);
    assert_ne!(seq, 700);
    receive(&mut ours, 100 * MILLI, Message::Ack(Ack { payload: None, seq }));
    let (to, messages) = drain(&mut ours).0.remove(0);
    assert_eq!((to, &messages[0]), (addr(2), &Message::Ack(Ack { payload: None, seq: 700 })));

    relayed(&mut ours);
    let sent = run(&mut ours, 500 * MILLI);
    assert!(sent.contains(&(500 * MILLI, addr(2), Message::Nack(700))), "{sent:?}");
}

#[test]
fn accusations_of_every_kind_are_refuted_with_the_next_incarnation() {
    let cases = [
        (Message::Suspect(accusation("them", "ours", 1)), 2),
        (Message::Dead(accusation("them", "ours", 4)), 5),
        (Message::Dead(accusation("ours", "ours", 4)), 5),
        (Message::Alive(alive("ours", 1, 3)), 4),
    ];
    for (message, expected) in cases {
        let mut ours = node("ours", 1);
        receive(&mut ours, Duration::ZERO, message.clone());
        assert_eq!(state_of(&ours, "ours"), Some((State::Alive, expected)), "{message:?}");
        assert_eq!(ours.health_score(), 1);
    }
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("ours", 1, 1)));
    assert_eq!((state_of(&ours, "ours"), ours.health_score()), (Some((State::Alive, 1)), 0));
    // A push/pull can carry an accusation too.
    for (state, expected) in [(1, 2), (2, 3), (3, 4)] {
        let advertised = NodeState { alive: alive("ours", 1, expected - 1), state };
        ours.merge(Duration::ZERO, &[advertised]);
        assert_eq!(state_of(&ours, "ours"), Some((State::Alive, expected)));
    }
}

#[test]
fn a_dead_node_in_a_push_pull_is_only_suspected() {
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 1)));
    ours.merge(Duration::ZERO, &[NodeState { alive: alive("n", 2, 1), state: 2 }]);
    assert_eq!(state_of(&ours, "n"), Some((State::Suspect, 1)));
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 1)));
    assert_eq!(
        state_of(&ours, "n"),
        Some((State::Suspect, 1)),
        "the same incarnation refutes nothing"
    );
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 2)));
    assert_eq!(state_of(&ours, "n"), Some((State::Alive, 2)));
    run(&mut ours, Duration::from_millis(900));
    ours.merge(Duration::ZERO, &[NodeState { alive: alive("n", 2, 2), state: 3 }]);
    assert_eq!(state_of(&ours, "n"), Some((State::Left, 2)));
    ours.merge(Duration::ZERO, &[NodeState { alive: alive("n", 2, 9), state: 77 }]);
    assert_eq!(state_of(&ours, "n"), Some((State::Left, 2)));
}

#[test]
fn confirmations_shorten_a_suspicion() {
    let mut ours = node("ours", 1);
    for (index, name) in ["a", "b", "c", "n"].into_iter().enumerate() {
        receive(&mut ours, Duration::ZERO, Message::Alive(alive(name, 10 + index as u16, 1)));
    }
    for from in ["a", "a", "b", "c"] {
        receive(&mut ours, Duration::ZERO, Message::Suspect(accusation(from, "n", 1)));
    }
    ours.handle_timeout(Duration::from_millis(3999));
    assert_eq!(state_of(&ours, "n"), Some((State::Suspect, 1)));
    ours.handle_timeout(Duration::from_millis(4000));
    assert_eq!(state_of(&ours, "n"), Some((State::Dead, 1)));
}

#[test]
fn leaving_is_sent_four_times_and_then_done() {
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 1)));
    run(&mut ours, Duration::from_millis(950));
    let now = Duration::from_secs(1);
    ours.leave(now);
    assert!(!ours.has_left());
    let leave = Message::Dead(accusation("ours", "ours", 1));
    let advertised: Vec<Duration> = run(&mut ours, now + Duration::from_secs(3))
        .into_iter()
        .filter(|(_, _, message)| *message == leave)
        .map(|(at, ..)| at)
        .collect();
    assert_eq!(advertised.len(), 4, "{advertised:?}");
    assert!(ours.has_left());
    // A peer that missed the departure does not bring the node back.
    receive(&mut ours, now, Message::Alive(alive("ours", 1, 9)));
    assert_eq!(state_of(&ours, "ours"), Some((State::Left, 1)));

    let mut alone = node("alone", 1);
    alone.leave(Duration::ZERO);
    assert!(alone.has_left());
}

#[test]
fn a_name_moves_only_after_its_owner_has_left() {
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 5)));
    for message in [None, Some(Message::Dead(accusation("ours", "n", 5)))] {
        message.into_iter().for_each(|message| receive(&mut ours, Duration::ZERO, message));
        receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 3, 6)));
        assert_eq!(ours.node("n").map(|node| node.addr), Some(addr(2)));
    }
    assert_eq!(ours.counters().name_conflicts, 2);
    let mut mapped = alive("n", 2, 9);
    mapped.addr = [[0; 10].as_slice(), &[255, 255, 127, 0, 0, 1]].concat();
    receive(&mut ours, Duration::ZERO, Message::Alive(mapped));
    assert_eq!(ours.counters().name_conflicts, 3, "the 16-byte form of an address is another");

    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 6)));
    receive(&mut ours, Duration::ZERO, Message::Dead(accusation("n", "n", 6)));
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 3, 1)));
    assert_eq!(ours.node("n").map(|node| (node.addr, node.incarnation)), Some((addr(3), 1)));
}

#[test]
fn invalid_and_incompatible_nodes_are_rejected_individually() {
    let mut ours = node("ours", 1);
    let versions: [&[u8]; 6] = [
        &[],
        &[1, 5, 2],
        &[0, 5, 2, 0, 0, 0],
        &[1, 1, 1, 0, 0, 0],
        &[1, 5, 2, 0, 1, 1],
        &[5, 1, 2, 0, 0, 0],
    ];
    for (index, versions) in versions.into_iter().enumerate() {
        let mut bad = alive(&format!("bad-{index}"), 2, 1);
        bad.versions = versions.to_vec();
        receive(&mut ours, Duration::ZERO, Message::Alive(bad));
    }
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("never", 2, 0)));
    let mut nowhere = alive("nowhere", 2, 1);
    nowhere.addr = vec![1, 2, 3];
    receive(&mut ours, Duration::ZERO, Message::Alive(nowhere));
    let mut longer = alive("longer", 2, 1);
    longer.versions.push(9);
    receive(&mut ours, Duration::ZERO, Message::Alive(longer));
    let names: Vec<&str> = ours.members().map(|node| &*node.name).collect();
    assert_eq!(names, ["longer", "ours"]);
    assert_eq!(ours.counters().nodes_rejected, 8);
}

#[test]
#[ignore = "slow"]
fn nodes_relays_and_payloads_are_limited() {
    let mut ours = node("ours", 1);
    let max_nodes = Config::default().max_nodes;
    for index in 0..max_nodes + 10 {
        ours.merge(
            Duration::ZERO,
            &[NodeState { alive: alive(&format!("node-{index}"), 2, 1), state: 0 }],
        );
    }
    assert_eq!(ours.node_states().len(), max_nodes);
    for seq in 0..MAX_RELAYS as u32 + 10 {
        let request =
            IndirectPing { port: 5, seq, target: vec![127, 0, 0, 1], ..Default::default() };
        receive(&mut ours, Duration::ZERO, Message::IndirectPing(request));
    }
    assert_eq!(drain(&mut ours).0.len(), MAX_RELAYS);
    for _ in 0..MAX_QUEUED_PAYLOADS + 10 {
        ours.broadcast(Bytes::from_static(b"x"));
    }
    assert_eq!(ours.user_queue(), (MAX_QUEUED_PAYLOADS, 10));
}

#[test]
fn dead_nodes_are_forgotten_after_the_retention() {
    let mut ours = node("ours", 1);
    receive(&mut ours, Duration::ZERO, Message::Alive(alive("n", 2, 1)));
    receive(&mut ours, Duration::ZERO, Message::Dead(accusation("ours", "n", 1)));
    run(&mut ours, Duration::from_secs(30));
    assert_eq!(state_of(&ours, "n"), Some((State::Dead, 1)));
    run(&mut ours, Duration::from_secs(33));
    assert_eq!((state_of(&ours, "n"), ours.node_states().len()), (None, 1));
}

#[test]
fn packets_respect_the_size_limit() {
    let mut config = Config { label: "a label".into(), ..Config::default() };
    config.gossip_nodes = 1;
    let rng = fastrand::Rng::with_seed(1);
    let mut ours = Membership::new(config, "ours", addr(1), rng, Duration::ZERO);
    ours.merge(Duration::ZERO, &[NodeState { alive: alive("n", 2, 1), state: 0 }]);
    for index in 0..200_usize {
        ours.broadcast(Bytes::from(vec![b'x'; index % 690]));
    }
    let mut packets = 0;
    while let Some(now) = ours.next_timeout().filter(|now| *now < Duration::from_secs(20)) {
        ours.handle_timeout(now);
        while let Some(output) = ours.poll() {
            let Output::Packet { packet, .. } = output else { continue };
            let decoded = decode_packet(&packet, "a label").unwrap();
            let size: usize =
                decoded.messages.iter().map(|message| message.encode().len() + 2).sum();
            assert!(2 + size + 9 <= 1400 + 2, "{size}");
            packets += 1;
        }
    }
    assert!(packets > 20, "{packets}");
}

/// A node with `peers` peers, on ports from 2, that does only the periodic work in `config`.
fn cluster(config: Config, peers: u16) -> Membership {
    let rng = fastrand::Rng::with_seed(3);
    let mut ours = Membership::new(config, "ours", addr(1), rng, Duration::ZERO);
    for port in 2..peers + 2 {
        let alive = alive(&format!("n{port}"), port, 1);
        ours.merge(Duration::ZERO, &[NodeState { alive, state: 0 }]);
    }
    drain(&mut ours);
    ours
}

fn without_probes() -> Config {
    Config { probe_interval: Duration::ZERO, ..Config::default() }
}

fn without_gossip() -> Config {
    Config {
        gossip_interval: Duration::ZERO,
        push_pull_interval: Duration::ZERO,
        ..Config::default()
    }
}

/// Runs the next timer, and returns its time.
fn step(ours: &mut Membership) -> Duration {
    let now = ours.next_timeout().expect("a timer");
    ours.handle_timeout(now);
    now
}

/// Runs the timer that starts a probe, and returns its time and ping.
fn start_probe(ours: &mut Membership) -> (Duration, Ping) {
    let now = step(ours);
    match drain(ours).0.remove(0).1.remove(0) {
        Message::Ping(ping) => (now, ping),
        other => panic!("{other:?}"),
    }
}

fn payload(byte: u8, len: usize) -> Bytes {
    vec![byte; len].into()
}

#[test]
fn push_pulls_become_rarer_in_large_clusters() {
    for (nodes, minutes) in [(32, 1), (33, 2), (64, 2), (65, 3), (128, 3), (129, 4)] {
        let config = Config { gossip_interval: Duration::ZERO, ..without_probes() };
        let mut ours = cluster(config, nodes - 1);
        let first = step(&mut ours);
        assert_eq!(step(&mut ours) - first, Duration::from_mins(minutes), "{nodes}");
        assert!(matches!(
            drain(&mut ours).1[..],
            [Output::PushPull { .. }, Output::PushPull { .. }]
        ));
        ours.leave(first);
        drain(&mut ours);
        step(&mut ours);
        assert_eq!(ours.poll(), None);
    }
}

#[test]
fn the_suspicion_timeout_follows_lifeguard() {
    for (nodes, expected) in [
        (3, [4000, 4000, 4000]),
        (4, [24_000, 11_381, 4000]),
        (10, [24_000, 11_381, 4000]),
        (20, [31_224, 14_807, 5204]),
        (100, [48_000, 22_762, 8000]),
    ] {
        let timeout = SuspicionTimeout::new(&Config::default(), nodes);
        assert_eq!([0, 1, 2].map(|count| timeout.after(count).as_millis()), expected, "{nodes}");
    }
}

#[test]
fn every_peer_is_probed_once_per_round() {
    let mut ours = cluster(without_gossip(), 4);
    for _ in 0..3 {
        let mut round = [(); 4].map(|()| {
            let (now, ping) = start_probe(&mut ours);
            receive(&mut ours, now, Message::Ack(Ack { payload: None, seq: ping.seq }));
            ping.node
        });
        round.sort();
        assert_eq!(round, ["n2", "n3", "n4", "n5"]);
    }
}

#[test]
fn missing_nacks_raise_the_health_score_and_lengthen_probes() {
    let mut ours = cluster(without_gossip(), 4);
    let (start, ping) = start_probe(&mut ours);
    let now = step(&mut ours);
    receive(&mut ours, now, Message::Nack(ping.seq));
    step(&mut ours);
    assert_eq!((ours.health_score(), ours.counters().probes_failed), (2, 1));
    run(&mut ours, start + 3999 * MILLI);
    assert_eq!(ours.counters().probes_failed, 1);
    run(&mut ours, start + 4000 * MILLI);
    assert_eq!(ours.counters().probes_failed, 2);
}

#[test]
fn a_tcp_ack_saves_the_peer_and_is_reported_only_if_udp_fails() {
    for udp_works in [false, true] {
        let mut ours = cluster(without_gossip(), 1);
        let (_, Ping { seq, .. }) = start_probe(&mut ours);
        let now = step(&mut ours);
        drain(&mut ours);
        ours.handle_tcp_ack(seq);
        if udp_works {
            receive(&mut ours, now, Message::Ack(Ack { payload: None, seq }));
        }
        step(&mut ours);
        let expected = (!udp_works).then(|| Output::Event(Event::OnlyTcp { name: "n2".into() }));
        assert_eq!(drain(&mut ours).1, expected.as_slice());
    }
}

#[test]
fn after_a_pause_a_waiting_ack_still_counts() {
    for phases_before_pause in 0..2 {
        let mut ours = cluster(without_gossip(), 1);
        let (_, Ping { seq, .. }) = start_probe(&mut ours);
        for _ in 0..phases_before_pause {
            step(&mut ours);
        }
        let now = Duration::from_mins(5);
        ours.handle_timeout(now);
        assert!(ours.next_timeout() > Some(now));
        receive(&mut ours, now, Message::Ack(Ack { payload: None, seq }));
        run(&mut ours, now + 500 * MILLI);
        assert_eq!(state_of(&ours, "n2"), Some((State::Alive, 1)));
    }
}

#[test]
fn only_the_latest_news_about_a_node_is_gossiped() {
    let mut ours = cluster(without_probes(), 2);
    run(&mut ours, 2000 * MILLI);
    let latest = Alive { meta: Some(b"rack 4".to_vec()), ..alive("n2", 2, 3) };
    for alive in [alive("n2", 2, 2), latest.clone(), alive("n2", 2, 1), alive("n3", 3, 1)] {
        receive(&mut ours, 2000 * MILLI, Message::Alive(alive));
    }
    assert_eq!(drain(&mut ours).1, [Output::Event(Event::Updated { name: "n2".into() })]);
    let sent: Vec<Message> = run(&mut ours, 4000 * MILLI).into_iter().map(|sent| sent.2).collect();
    assert_eq!(sent, vec![Message::Alive(latest); 4]);
}

#[test]
fn payloads_go_to_members_only_and_more_often_in_large_clusters() {
    for (peers, sends) in [(10, 3), (11, 6)] {
        let mut ours = cluster(without_probes(), peers);
        receive(&mut ours, Duration::ZERO, Message::Dead(accusation("n4", "n2", 1)));
        receive(&mut ours, Duration::ZERO, Message::Dead(accusation("n3", "n3", 1)));
        (0..40).for_each(|byte| ours.broadcast(payload(byte, 600)));
        let sent = run(&mut ours, 20_000 * MILLI);
        let payloads = sent.iter().filter(|(.., message)| matches!(message, Message::User(_)));
        assert!(payloads.clone().all(|(_, to, _)| to.port() > 3));
        assert!(sent.iter().all(|(_, to, _)| to.port() != 3));
        assert_eq!(payloads.count(), 40 * sends);
        assert_eq!(ours.counters().user_sent_bytes, 40 * 600 * sends as u64);
    }
}

#[test]
fn fresh_payloads_go_first_and_small_ones_fill_the_packet() {
    let mut ours = cluster(without_probes(), 1);
    run(&mut ours, 2000 * MILLI);
    for (byte, len) in [(1, 100), (2, 700), (3, 700)] {
        ours.broadcast(payload(byte, len));
    }
    for large in [3, 2] {
        step(&mut ours);
        let expected = [payload(large, 700), payload(1, 100)].map(Message::User);
        assert_eq!(drain(&mut ours).0, [(addr(2), expected.to_vec())]);
    }
}

#[test]
fn announcements_are_immediate_unless_the_cluster_or_the_queue_is_large() {
    for (peers, queued, packets) in [(64, 31, 64), (65, 0, 0), (2, 32, 0)] {
        let mut ours = cluster(Config::default(), peers);
        (0..queued).for_each(|byte| ours.broadcast(payload(byte, 1)));
        ours.announce(payload(99, 1));
        assert_eq!(drain(&mut ours).0.len(), packets);
        assert_eq!(ours.user_queue().0, usize::from(queued) + 1);
    }
}

#[test]
fn old_peers_get_no_crc_and_no_tcp_ping() {
    for (highest, has_crc, has_tcp) in [(2, false, false), (4, false, true), (5, true, true)] {
        let mut ours = cluster(without_gossip(), 0);
        let peer = Alive { versions: vec![1, highest, 2, 0, 0, 0], ..alive("n", 2, 1) };
        receive(&mut ours, Duration::ZERO, Message::Alive(peer));
        drain(&mut ours);
        step(&mut ours);
        let Some(Output::Packet { packet, .. }) = ours.poll() else { panic!("no ping") };
        assert_eq!(packet[0] == kind::HAS_CRC, has_crc);
        step(&mut ours);
        assert_eq!(matches!(ours.poll(), Some(Output::TcpPing { .. })), has_tcp);
    }
}

#[test]
fn the_highest_incarnation_does_not_overflow() {
    let mut ours = node("ours", 1);
    for _ in 0..10 {
        receive(&mut ours, Duration::ZERO, Message::Dead(accusation("them", "ours", u32::MAX)));
    }
    assert_eq!((state_of(&ours, "ours"), ours.health_score()), (Some((State::Alive, u32::MAX)), 7));
}
