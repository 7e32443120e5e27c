//! Checks that bytes are a valid command, without keeping the whole decoded command in memory.
//!
//! A follower checks each log entry that it receives. The check must be fast, because the follower
//! answers no heartbeat meanwhile. A large command has 10,000 resources, which need tens of
//! megabytes when decoded. Allocating that memory takes several times as long as the decoding. So
//! the check decodes one resource at a time, and frees it before decoding the next.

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

/// A wrapper for decoding the protobuf message `T` with little memory. Any `Resource` inside the
/// message is checked, but not kept.
#[derive(Debug, Default)]
struct WithoutResources<T>(T);

/// A message that contains resources.
trait HasResources: Message + Default {
    /// Checks that the resources in the protobuf field `tag` can be decoded, without keeping them.
    /// Returns `None` if this field is not meant for resources.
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
        let op = ApplyResources {
            base_revision: 7,
            put,
            delete,
            purge: true,
            grants_nothing: true,
            renames: Vec::new(),
        };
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
