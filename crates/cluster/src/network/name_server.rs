//! The name server of containers. It knows the names of one run, and asks nobody else.

use std::io;
use std::net::{self, Ipv4Addr};
use std::sync::Arc;

use simple_dns::rdata::{PTR, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

/// Docker's address, which settings of proxies often name.
pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
/// Port of DNS.
pub const PORT: u16 = 53;
/// Docker's time to live.
const TTL_S: u32 = 600;
/// Longest query over UDP, in bytes.
const LONGEST_QUERY: usize = 4096;

/// Addresses with their names. A reverse lookup gives the first name.
pub struct Zone(pub Vec<(Ipv4Addr, Vec<String>)>);

impl Zone {
    /// Returns the records of all types for a name.
    fn records(&self, wanted: &str) -> Vec<RData<'_>> {
        let mut records = Vec::new();
        for (address, names) in &self.0 {
            let [a, b, c, d] = address.octets();
            if names.iter().any(|name| name.eq_ignore_ascii_case(wanted)) {
                records.push(RData::A((*address).into()));
            } else if wanted.eq_ignore_ascii_case(&format!("{d}.{c}.{b}.{a}.in-addr.arpa")) {
                records.extend(
                    names
                        .first()
                        .map(|name| RData::PTR(PTR(Name::new_unchecked(name)))),
                );
            }
        }
        records
    }

    /// Answers a query. `None` for other bytes.
    fn answer(&self, query: &[u8]) -> Option<Vec<u8>> {
        let query = Packet::parse(query)
            .ok()
            .filter(|query| !query.has_flags(PacketFlag::RESPONSE))?;
        let question = query.questions.first()?;

        let mut reply = Packet::new_reply(query.id());
        reply.questions.push(question.clone());
        reply.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
        if query.has_flags(PacketFlag::RECURSION_DESIRED) {
            reply.set_flags(PacketFlag::RECURSION_DESIRED);
        }

        // A name that only lacks this type still exists. Otherwise musl would drop its IPv4 addresses too.
        let records = self.records(&question.qname.to_string());
        if records.is_empty() {
            *reply.rcode_mut() = RCODE::NameError;
        }
        reply.answers = records
            .into_iter()
            .map(|data| ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL_S, data))
            .filter(|record| record.match_qtype(question.qtype))
            .collect();
        reply.build_bytes_vec_compressed().ok()
    }

    async fn answer_all(self: Arc<Zone>, mut stream: TcpStream) -> io::Result<()> {
        loop {
            let mut query = vec![0; stream.read_u16().await?.into()];
            stream.read_exact(&mut query).await?;
            let reply = self.answer(&query).ok_or(io::ErrorKind::InvalidData)?;
            stream
                .write_all(&[&(reply.len() as u16).to_be_bytes(), &reply[..]].concat())
                .await?;
        }
    }
}

/// Sockets of a name server in one network.
pub struct NameServer {
    udp: net::UdpSocket,
    tcp: net::TcpListener,
}

impl NameServer {
    /// Listens in the network of the calling thread.
    ///
    /// # Errors
    /// The address is in use.
    pub fn bind() -> io::Result<NameServer> {
        Ok(NameServer {
            udp: net::UdpSocket::bind((ADDRESS, PORT))?,
            tcp: net::TcpListener::bind((ADDRESS, PORT))?,
        })
    }

    /// Answers queries until the runtime ends.
    ///
    /// # Errors
    /// The runtime does not take the sockets.
    pub fn spawn(self, zone: Arc<Zone>) -> io::Result<()> {
        self.udp.set_nonblocking(true)?;
        self.tcp.set_nonblocking(true)?;
        let udp = UdpSocket::from_std(self.udp)?;
        let tcp = TcpListener::from_std(self.tcp)?;

        tokio::spawn(async move {
            let mut query = vec![0; LONGEST_QUERY];
            loop {
                tokio::select! {
                    Ok((length, client)) = udp.recv_from(&mut query) => {
                        if let Some(reply) = zone.answer(&query[..length]) {
                            // Ignore an error: the client asks again.
                            let _ = udp.send_to(&reply, client).await;
                        }
                    }
                    Ok((stream, _)) = tcp.accept() => drop(tokio::spawn(zone.clone().answer_all(stream))),
                    else => return,
                }
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use simple_dns::{Question, TYPE};

    use super::*;

    #[test]
    fn only_the_names_of_the_run_exist() {
        let host = |number| {
            (
                Ipv4Addr::new(10, 77, 0, number),
                vec![format!("db_{number}"), "db".into()],
            )
        };
        let zone = Zone(vec![host(1), host(2)]);

        for (name, kind, expected) in [
            ("DB", TYPE::A, (RCODE::NoError, 2)),
            ("db_2", TYPE::A, (RCODE::NoError, 1)),
            ("db", TYPE::AAAA, (RCODE::NoError, 0)),
            ("2.0.77.10.in-addr.arpa", TYPE::PTR, (RCODE::NoError, 1)),
            ("db.invalid", TYPE::A, (RCODE::NameError, 0)),
        ] {
            let mut query = Packet::new_query(7);
            query.questions.push(Question::new(
                Name::new_unchecked(name),
                kind.into(),
                CLASS::IN.into(),
                false,
            ));
            let query = query.build_bytes_vec().unwrap();

            let reply = zone.answer(&query).unwrap();
            let reply = Packet::parse(&reply).unwrap();
            assert_eq!((reply.rcode(), reply.answers.len()), expected, "{name}");
            assert!((0..query.len()).all(|length| zone.answer(&query[..length]).is_none()));
        }
    }
}
