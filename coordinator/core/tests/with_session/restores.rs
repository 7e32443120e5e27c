//! Histories in which a prober returns to a copy of its disk.

use proptest::prelude::*;

use super::{Step, check_history};

#[test]
fn copy_of_a_replaced_spool_keeps_its_uncommitted_rows() -> Result<(), TestCaseError> {
    let pass = |ms| Step::Pass { ms };
    let prober = 2;
    let mut steps = Vec::from([48_878, 679, 2_948, 5_471, 2_397].map(pass));
    steps.extend([Step::Cut { prober }, pass(4_005), Step::Copy { prober }]);
    steps.extend([324, 337, 224, 217].map(pass));
    steps.extend([Step::Leave { prober: 3 }, Step::Connect { prober }, Step::NewLeader]);
    steps.extend([612, 317, 59_210].map(pass));
    steps.extend([Step::Wipe { prober }, pass(1_172), Step::Connect { prober }, pass(745)]);
    steps.push(Step::Restore { prober });

    check_history(&steps)
}
