//! The field `http`, which marks the ports of a service that speak HTTP, and the images that need no such mark.

use std::num::NonZeroU16;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::check::{Mistake, mistake};
use super::config::{Config, Node};
use console::closest::no_such;
use records::plan::layout::FaultClass;
use records::plan::layout::HttpPort;

/// Most ports that a service marks.
const MOST: usize = 8;

/// Ends of the names of images that serve S3, with the port that their documentation gives.
const S3_IMAGES: [(&str, u16); 14] = [
    ("minio", 9000),
    ("rustfs", 9000),
    ("garage", 3900),
    ("seaweedfs", 8333),
    ("localstack", 4566),
    ("localstack-pro", 4566),
    ("versitygw", 7070),
    ("s3mock", 9090),
    ("s3proxy", 80),
    ("cloudserver", 8000),
    ("s3server", 8000),
    ("s3-ninja", 9000),
    ("motoserver/moto", 5000),
    ("getmoto/motoserver", 5000),
];
/// Flags and variables with which these servers move that port. Each value ends with the number.
const PORT_SETTINGS: [&str; 9] = [
    "--address",
    "-s3.port",
    "--port",
    "MINIO_ADDRESS",
    "MINIO_API_PORT_NUMBER",
    "RUSTFS_ADDRESS",
    "GATEWAY_LISTEN",
    "VGW_PORT",
    "MOTO_PORT",
];

/// Value of the field.
#[derive(Clone, Debug)]
pub struct Marks(Vec<Mark>);

#[derive(Clone, Debug)]
enum Mark {
    Name(String),
    Number(NonZeroU16),
}

impl<'de> Deserialize<'de> for Marks {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Marks, D::Error> {
        let values = match toml::Value::deserialize(input)? {
            toml::Value::Boolean(false) => Vec::new(),
            toml::Value::Boolean(true) => vec!["client".into()],
            toml::Value::Array(values) => values,
            value => vec![value],
        };
        let mark = |value| match value {
            toml::Value::String(name) => Some(Mark::Name(name)),
            toml::Value::Integer(number) => {
                NonZeroU16::new(number.try_into().ok()?).map(Mark::Number)
            }
            _ => None,
        };

        let marks: Option<Vec<Mark>> = values.into_iter().map(mark).collect();
        let marks = marks.filter(|marks| marks.len() <= MOST);
        marks.map(Marks).ok_or_else(|| {
            D::Error::custom(format!(
                "write true for the port for clients, the name or number of another port, or a list of at most {MOST}"
            ))
        })
    }
}

impl Node {
    /// Returns the marked ports.
    pub fn http_ports(&self) -> Vec<HttpPort> {
        Vec::from_iter(self.marks().filter_map(|mark| self.http_port(mark).ok()))
    }

    fn marks(&self) -> impl Iterator<Item = &Mark> {
        self.http.iter().flat_map(|marks| &marks.0)
    }

    fn http_port(&self, mark: &Mark) -> Result<HttpPort, String> {
        let name = match mark {
            Mark::Number(number) => return Ok(HttpPort::Fixed(number.get())),
            Mark::Name(name) => name.as_str(),
        };

        let mut named = (0..).zip(&self.ports.0);
        match (named.find(|(_, (own, _))| own == name), name) {
            (Some((_, (_, Some(number)))), _) => Ok(HttpPort::Fixed(number.get())),
            (Some((position, _)), _) => Ok(HttpPort::Named(position)),
            (None, "client") => Ok(HttpPort::Client),
            (None, "peer") => Ok(HttpPort::Peer),
            (None, _) => {
                let known = [vec!["client", "peer"], self.ports.names()].concat();
                Err(no_such("port", name, &known))
            }
        }
    }

    /// Returns the port at which its image serves S3, if that is a known one.
    fn s3_port(&self) -> Option<NonZeroU16> {
        let reference = self.image.as_deref()?.split('@').next()?;
        let name = match reference.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => name,
            _ => reference,
        };
        let is_named = |end: &str| name == end || name.ends_with(&format!("/{end}"));
        let (_, usual) = S3_IMAGES.iter().find(|(end, _)| is_named(end))?;

        // The command may be a line for a shell.
        let words = self.entrypoint.iter().flatten().chain(&self.command);
        let words = Vec::from_iter(words.flat_map(|word| word.split([' ', '=', '"', '\''])));
        let words = Vec::from_iter(words.into_iter().filter(|word| !word.is_empty()));
        // MinIO's image also has its client, with which another container may create the buckets.
        if words
            .iter()
            .any(|word| word.rsplit('/').next() == Some("mc"))
            && !words.contains(&"server")
        {
            return None;
        }

        let flags = words.windows(2).map(|pair| (pair[0], pair[1]));
        let variables = self.environment.iter();
        let mut settings = flags.chain(variables.map(|(name, value)| (&**name, &**value)));

        let moved = settings.find_map(|(name, value)| {
            let number = value.rsplit(':').next()?.parse().ok();
            number.filter(|_| PORT_SETTINGS.contains(&name))
        });
        moved.or(NonZeroU16::new(*usual))
    }
}

/// Checks that the field of a service names ports that it has.
pub fn check(service: &Node) -> Result<(), Mistake> {
    let mut ports = service.marks().map(|mark| service.http_port(mark));
    ports.try_for_each(|port| {
        port.map(drop)
            .map_err(|problem| mistake("node.http", problem))
    })
}

/// Marks the ports of known S3 images, unless the file decides itself. Adds a note for each.
pub fn mark_known_images(config: &mut Config) {
    for service in &mut config.services {
        let is_open = service.http.is_none() && !service.once;
        let Some(port) = service.s3_port().filter(|_| is_open) else {
            continue;
        };

        let name = &service.name;
        let field = service.field("http");
        let is_exempt = !service.faults || service.exempt_from.contains(&FaultClass::Network);
        config.compose.notes.push(if is_exempt {
            format!("{name} runs an S3 server, but is exempt from faults: {field} = {port} lets request-point fail its requests all the same")
        } else {
            format!("{name} runs an S3 server, so request-point may fail the requests to its port {port} ({field} names another port, or is false)")
        });
        if !is_exempt {
            service.http = Some(Marks(vec![Mark::Number(port)]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::reader;

    fn read(name: &str, text: &str) -> Result<Config, String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        reader::read(&path, None).map_err(|error| error.message)
    }

    #[test]
    fn the_field_names_ports_in_every_form() {
        let ports = |value: &str| {
            let text = format!(
                "format = 1\nclient = ['c']\n[node]\ncommand = ['s']\nports = ['a', 'b']\nhttp = {value}"
            );
            read("my.toml", &text).map(|config| config.services[0].http_ports())
        };

        assert_eq!(ports("true"), Ok(vec![HttpPort::Client]));
        assert_eq!(ports("false"), Ok(Vec::new()));
        assert_eq!(
            ports("['b', 80, 'peer']"),
            Ok(vec![
                HttpPort::Named(1),
                HttpPort::Fixed(80),
                HttpPort::Peer
            ])
        );
        for (value, part) in [
            ("'clent'", "my.toml:6: node.http: there is no port named"),
            ("0", "my.toml:6: write true for"),
            ("70000", "my.toml:6: write true for"),
        ] {
            let problem = ports(value).unwrap_err();
            assert!(problem.contains(part), "{problem}");
        }
    }

    #[test]
    fn known_images_are_marked_with_a_note() {
        for (fields, port) in [
            ("image: 'registry:5000/minio/minio:latest'", Some(9000)),
            ("image: dxflrs/garage", Some(3900)),
            (
                "image: minio/minio, command: 'server /d --console-address :1 --address \":9100\"'",
                Some(9100),
            ),
            (
                "image: bitnami/minio, environment: {MINIO_API_PORT_NUMBER: 9200}",
                Some(9200),
            ),
            ("image: minio/mc", None),
            (
                "image: minio/minio, entrypoint: 'sh -c \"mc mb a/b\"'",
                None,
            ),
            ("image: my-minio", None),
        ] {
            let text = format!("services: {{store: {{{fields}}}}}");
            let config = read("compose.yaml", &text).unwrap();

            let expected = Vec::from_iter(port.map(HttpPort::Fixed));
            assert_eq!(config.services[0].http_ports(), expected, "{fields}");
            assert_eq!(config.compose.notes.len(), expected.len(), "{fields}");
        }
    }

    #[test]
    fn an_exempt_image_stays_unmarked() {
        let text = "format = 1\n[services.store]\nimage = 'minio/minio'\nfaults = false";
        let config = read("my.toml", text).unwrap();

        assert_eq!(config.services[0].http_ports(), []);
        assert!(config.compose.notes[0].contains("services.store.http = 9000"));
    }
}
