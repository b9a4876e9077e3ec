//! Gossip packets: decoding never panics, and decoded messages survive a round trip.

#![no_main]

use std::net::SocketAddr;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use tocsin::gossip::membership::{Config, Membership};
use tocsin::gossip::wire::{FrameDecoder, Message, decode_packet, encode_packets, lzw};

fuzz_target!(|data: &[u8]| {
    for label in ["", "a"] {
        let Ok(decoded) = decode_packet(data, label) else { continue };
        let encoded: Vec<Vec<u8>> = decoded.messages.iter().map(Message::encode).collect();
        let again: Vec<Message> = encode_packets(&encoded, true, label)
            .iter()
            .flat_map(|packet| {
                decode_packet(packet, label).expect("an encoded packet decodes").messages
            })
            .collect();
        assert_eq!(again, decoded.messages);
    }
    // A node must handle the packet and the timers that it starts.
    let addr: SocketAddr = ([127, 0, 0, 1], 9094).into();
    let rng = fastrand::Rng::with_seed(1);
    let mut membership = Membership::new(Config::default(), "ours", addr, rng, Duration::ZERO);
    membership.handle_packet(Duration::ZERO, addr, data);
    for second in 1..10 {
        membership.handle_timeout(Duration::from_secs(second));
        while membership.poll().is_some() {}
    }
    if let Ok(plain) = lzw::decompress(data, 1 << 20) {
        assert_eq!(lzw::decompress(&lzw::compress(&plain), 1 << 20).as_deref(), Ok(&plain[..]));
    }
    let mut frames = FrameDecoder::default();
    frames.push(data);
    while let Ok(Some(frame)) = frames.next_frame() {
        let mut again = FrameDecoder::default();
        again.push(&frame.encode());
        assert_eq!(again.next_frame(), Ok(Some(frame)));
    }
});
