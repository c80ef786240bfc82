//! Encoding of `Arc<[u8]>` as one piece, for `#[serde(with)]`. On its own, serde treats it as a list of
//! numbers and handles each byte alone. In postcard both give the same bytes.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serializer};

pub(crate) fn serialize<S: Serializer>(
    bytes: &Arc<[u8]>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Arc<[u8]>, D::Error> {
    <&[u8]>::deserialize(deserializer).map(Arc::from)
}

#[cfg(test)]
mod tests {
    use crate::raft::Payload;

    #[test]
    fn the_bytes_are_those_of_a_list() {
        for length in [0, 1, 127, 128, 300] {
            let list: Vec<u8> = (0..length).map(|number| number as u8).collect();
            let command = Payload::Command(list.as_slice().into());
            let bytes = postcard::to_vec(&command).unwrap();
            assert_eq!(bytes, postcard::to_vec(&(1_u8, list)).unwrap());
            assert_eq!(postcard::from_bytes::<Payload>(&bytes), Ok(command));
        }
    }
}
