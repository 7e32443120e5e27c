//! Checks that bytes are a valid command, without keeping the whole decoded command in memory.
//!
//! A follower checks each entry on the replica's thread, and answers no heartbeat meanwhile. A
//! large `apply` has 10,000 resources. As one list they take tens of megabytes, and allocating that
//! memory took several times as long as decoding. So resources are decoded one by one, and dropped.

use probity_proto::v1::{ApplyResources, Command, Resource};
use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, message};
use prost::{DecodeError, Message};

/// The protobuf field number of `apply_resources` in [`Command`].
const APPLY_RESOURCES: u32 = 13;
/// The protobuf field number of `put` in [`ApplyResources`].
const PUT: u32 = 2;

/// Whether `Command::decode` accepts the bytes.
pub(crate) fn is_command(data: &[u8]) -> bool {
    WithoutResources::<Command>::decode(data).is_ok()
}

/// Decodes a `T`, but drops its resources.
#[derive(Debug, Default)]
struct WithoutResources<T>(T);

/// A message that contains resources.
trait HasResources: Message + Default {
    /// Decodes a field that contains resources. Returns `None` for other fields.
    fn check_resources(
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: &DecodeContext,
    ) -> Option<Result<(), DecodeError>>;
}

impl HasResources for Command {
    fn check_resources(
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: &DecodeContext,
    ) -> Option<Result<(), DecodeError>> {
        let mut change = WithoutResources::<ApplyResources>::default();
        (tag == APPLY_RESOURCES).then(|| message::merge(wire_type, &mut change, buf, ctx.clone()))
    }
}

impl HasResources for ApplyResources {
    fn check_resources(
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: &DecodeContext,
    ) -> Option<Result<(), DecodeError>> {
        let mut resource = Resource::default();
        (tag == PUT).then(|| message::merge(wire_type, &mut resource, buf, ctx.clone()))
    }
}

impl<T: HasResources> Message for WithoutResources<T> {
    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        match T::check_resources(tag, wire_type, buf, &ctx) {
            Some(checked) => checked,
            None => self.0.merge_field(tag, wire_type, buf, ctx),
        }
    }

    fn encode_raw(&self, buf: &mut impl BufMut) {
        self.0.encode_raw(buf);
    }

    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::command::Op;
    use probity_proto::v1::*;

    use super::*;

    fn command(resources: usize) -> Vec<u8> {
        let probe = ProbeSpec { interval_us: 1_000_000, ..ProbeSpec::default() };
        let resource = |n: usize| Resource {
            kind: "Probe".to_owned(),
            name: format!("p{n}"),
            spec: Some(resource::Spec::Probe(probe.clone())),
            ..Resource::default()
        };
        let delete = vec![ResourceKey { name: "old".to_owned(), ..ResourceKey::default() }];
        let put = (0..resources).map(resource).collect();
        let op = ApplyResources { base_revision: 7, put, delete, purge: true };
        let actor = "anna".to_owned();
        Command { version: 1, actor, op: Some(Op::ApplyResources(op)), ..Command::default() }
            .encode_to_vec()
    }

    #[test]
    fn damaged_commands_are_refused_as_by_decode() {
        let valid = command(3);
        assert!(is_command(&valid));
        let mut refused = 0;
        for at in 0..valid.len() {
            for bit in 0..8 {
                let mut damaged = valid.clone();
                damaged[at] ^= 1 << bit;
                let expected = Command::decode(&damaged[..]).is_ok();
                assert_eq!(is_command(&damaged), expected, "bit {bit} of byte {at}");
                refused += usize::from(!expected);
            }
            assert_eq!(is_command(&valid[..at]), Command::decode(&valid[..at]).is_ok(), "{at}");
        }
        assert!(refused > 100, "only {refused} damaged commands are invalid");
    }

    #[test]
    fn check_of_a_large_command_needs_little_memory() {
        let large = command(2_000);
        let used = allocation_counter::measure(|| assert!(is_command(&large)));
        assert!(used.bytes_max < 64 << 10, "{} bytes at a time", used.bytes_max);
    }
}
