//! What the schedule of saves (`save_schedule.rs`) needs to know about an applied entry.

use probity_proto::v1::Command;
use probity_proto::v1::command::Op;

/// The size of an entry, and whether entries of its kind come all the time.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct EntryLoad {
    pub(crate) bytes: u64,
    pub(crate) is_routine: bool,
}

impl EntryLoad {
    pub(crate) fn of(command: &Command, bytes: usize) -> EntryLoad {
        let is_routine = matches!(
            command.op,
            Some(
                Op::AcceptRows(_)
                    | Op::Tick(_)
                    | Op::PushReport(_)
                    | Op::PutCounts(_)
                    | Op::EffectsDone(_)
            )
        );
        EntryLoad { bytes: bytes as u64, is_routine }
    }
}
