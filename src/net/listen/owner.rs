//! Asks Linux which user owns the other end of a loopback connection (sock_diag(7)).

use std::io;
use std::net::SocketAddr;

use netlink_packet_core::{NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use netlink_packet_sock_diag::{AF_INET, AF_INET6, IPPROTO_TCP, SockDiagMessage};
use netlink_sys::Socket;

/// The protocol number in `linux/netlink.h`.
const NETLINK_SOCK_DIAG: i32 = 4;
/// Selects a socket by its addresses alone.
const ANY_COOKIE: [u8; 8] = [0xff; 8];
const MAX_RESPONSE_BYTES: usize = 4096;

/// The ID of the user who has opened the connection from `client` to `server`.
///
/// # Errors
///
/// The client has closed its socket, or the kernel does not support the request.
pub(crate) fn socket_owner(client: SocketAddr, server: SocketAddr) -> io::Result<u32> {
    let request = InetRequest {
        family: if client.is_ipv4() { AF_INET } else { AF_INET6 },
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::all(),
        socket_id: SocketId {
            source_address: client.ip(),
            source_port: client.port(),
            destination_address: server.ip(),
            destination_port: server.port(),
            interface_id: 0,
            cookie: ANY_COOKIE,
        },
    };

    match ask_kernel(request)? {
        // A closed socket lingers without an inode, and may then appear to be root's. Once it has
        // gone, the kernel returns whichever socket listens on the client's port.
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(found))
            if found.header.inode != 0
                && found.header.socket_id.destination_port == server.port() =>
        {
            Ok(found.header.uid)
        }
        NetlinkPayload::Error(error) => Err(error.to_io()),
        _ => Err(io::ErrorKind::NotConnected.into()),
    }
}

fn ask_kernel(request: InetRequest) -> io::Result<NetlinkPayload<SockDiagMessage>> {
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST;
    let mut message = NetlinkMessage::new(header, SockDiagMessage::InetRequest(request).into());
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);

    // The kernel queues its response before `send` returns.
    let socket = Socket::new(NETLINK_SOCK_DIAG)?;
    socket.set_nonblocking(true)?;
    socket.send(&bytes, 0)?;
    let mut response = [0; MAX_RESPONSE_BYTES];
    let length = socket.recv(&mut response, 0)?;

    let response = NetlinkMessage::<SockDiagMessage>::deserialize(&response[..length]);
    Ok(response.map_err(io::Error::other)?.payload)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_connection_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let stream = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        assert_eq!(socket_owner(client, server).unwrap(), rustix::process::geteuid().as_raw());

        drop(stream);
        // A process that another test is starting may hold a copy of the socket for a moment.
        let is_unowned = |_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            socket_owner(client, server).is_err()
        };
        assert!((0..3000).any(is_unowned));

        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(socket_owner(other.local_addr().unwrap(), server).is_err());
    }
}
